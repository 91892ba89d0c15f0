-- Gives unfinished jobs that have no claim the destination that their type has now, and returns their ids. The caller must have locked
-- their rows in job.
--
-- A job starts a new generation, with all of its attempts, and is due at once unless it is scheduled or sleeps. It keeps its place in
-- its group's order. A parent's notes stay in its first destination, since a running part could still write one there.
CREATE OR REPLACE FUNCTION tailcar_move_jobs(job_ids text[])
 RETURNS text[]
 LANGUAGE plpgsql
 SECURITY DEFINER
 SET enable_seqscan TO 'off'
 SET jit TO 'off'
 SET search_path TO 'pg_catalog', 'tailcar_outbox', 'pg_temp'
AS $function$
declare
    parents  text[];
    queued   text[];
    sleepers text[];
begin
    -- A parent that is being released meanwhile is found in the outbox below.
    with moved as (
        update job_waiting as waiting
           set destination = known.destination, redrive_generation = redrive_generation + 1,
               moved_from = nullif(coalesce(moved_from, waiting.destination), known.destination)
          from tailcar_job_type as known
         where job_id = any(job_ids collate "C") and known.job_type = waiting.job_type and known.destination <> waiting.destination
        returning job_id
    )
    select array(table moved) into parents;
    queued := array(select job_id
                      from outbox
                     where job_id = any(job_ids collate "C") and claimed_by is null
                       and destination <> (select destination from tailcar_job_type where job_type = outbox.job_type)
                     order by job_id
                       for update);
    update job
       set moved_from = coalesce(moved_from, destination),
           destination = coalesce((select destination from job_waiting where job_id = job.job_id), tailcar_destination_of(job_type)),
           has_started = has_started or (select attempt_count + blocked_count + deferred_count > 0 from outbox where job_id = job.job_id)
     where job_id = any(parents || queued);
    with sleeping as (
        update job_step as step
           set sleeps_in = (select destination from job where job_id = step.job_id)
         where job_id = any(queued) and sleeps_in is not null
        returning job_id
    )
    select array(table sleeping) into sleepers;
    perform tailcar_note_signals(sleepers);

    with former as (
        delete from outbox where job_id = any(queued) returning *
    ), moved as (
        insert into outbox
        select new.*
          from (select *, clock_timestamp() as moment, nextval('tailcar_order_seq') as new_sequence from former order by sequence) as former
         cross join lateral (select * from job where job_id = former.job_id offset 0) as request
          left join tailcar_limit as rule on rule.destination = request.destination
         cross join tailcar_outbox_row(row(request.*)::job, moment, new_sequence, case when status <> 'RETRY' then enqueued_at end,
                                       max_attempts, max_age, null, rule, awaits_max_attempts, awaits_max_age, redrive_generation + 1,
                                       workflow_generation, send_round + 1, is_parent => is_parent, step => step,
                                       is_sleeping => status = 'SLEEPING') as new
         order by former.sequence
        returning *
    ), turns as (
        delete from tailcar_turn where job_id = any(queued) returning *
    ), notes as (
        insert into tailcar_group_note (destination, group_name, counted_at, group_counted_at, is_unused)
        select destination, group_name, counted_at, group_counted_at, case when coalesce(counted_at, group_counted_at) is not null then true end
          from turns
    )
    -- tailcar_line_up fills in the rest at the commit.
    insert into tailcar_turn (job_id, destination, group_name, job_type, place, state, enqueued_at, is_irreplaceable)
    select job_id, moved.destination, moved.turn_group, moved.job_type, coalesce(place, former.sequence), 'waiting', moved.enqueued_at,
           is_irreplaceable is true
      from moved
      join former using (job_id)
      left join turns using (job_id)
     where moved.turn_group is not null;
    return parents || queued;
end
$function$;
