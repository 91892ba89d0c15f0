-- Enqueues a JSON array of jobs in the caller's transaction, and returns a row for each, in the same order. The outcome
-- is CREATED, or KNOWN if the same job exists already and nothing was written. If a job differs from the existing one
-- with its id, the function raises an error, unless report_conflicts is true: that job's outcome is then CONFLICT.
-- docs/reference.md lists the fields of a job.
CREATE OR REPLACE FUNCTION tailcar_enqueue(jobs json, report_conflicts boolean DEFAULT false)
 RETURNS TABLE(job_id text, outcome text)
 LANGUAGE plpgsql
 SECURITY DEFINER
 SET search_path TO 'pg_catalog', 'tailcar_outbox', 'pg_temp'
 SET plan_cache_mode TO 'force_generic_plan'
AS $function$
#variable_conflict use_column
declare
    job record;
begin
    perform tailcar_reject_job(tailcar_jobs_error(jobs, 'jobs', 0));
    for job in select * from tailcar_insert_jobs(jobs) with ordinality as inserted (id, outcome, difference, place) loop
        if job.outcome = 'CONFLICT' and not report_conflicts then
            perform tailcar_enqueue_conflict(format('jobs[%s]: job %s', job.place - 1, job.id), job.difference);
        end if;
        job_id := job.id;
        outcome := job.outcome;
        return next;
    end loop;
end
$function$;
