-- Stores what the functions of 0.1 inferred each time that they read a row of an earlier release.

-- If the first release has claimed a redriven job, the workflow's id ends in the redrive generation.
update job
   set workflow_generation = redrive_generation
 where not keeps_workflow and attempt_count + blocked_count + deferred_count > 0 and workflow_generation <> redrive_generation;
alter table job drop column keeps_workflow;

-- Releases before 0.1.4 stored no ending, and snoozed a job whose handler was missing.
update job
   set last_ending = 'no_handler'
 where coalesce(last_ending, 'snoozed') = 'snoozed' and starts_with(last_error, 'the pipeline has no handler for ');
update job
   set last_ending = 'snoozed'
 where last_ending is null and last_error is not null and deferred_count > 0 and blocked_count = 0;

update job_failure set has_ended = not starts_with(error, 'the attempt never ended:') where has_ended is null;
alter table job_failure alter column has_ended set not null, alter column has_ended set default true;

-- Without expressions, all of a type's schedules caught up after an outage.
update tailcar_schedule
   set expressions = coalesce((select schedules from tailcar_job_type where job_type = tailcar_schedule.job_type), '{}')
 where expressions is null;
alter table tailcar_schedule alter column expressions set not null, alter column expressions set default '{}';
