-- Deletes the sent events of the next batch of succeeded jobs, but not the jobs themselves. It goes through the jobs in the order
-- in which they finished, and records in tailcar_retention.trimmed_until where the next call is to continue. The newest 10,000
-- succeeded jobs keep their events.
--
-- No job is visited twice. So an event is missed if it is still NEW at the time, or if its job's success commits after
-- trimmed_until has passed the job's finished_at. Such an event is deleted later, together with its job.
CREATE OR REPLACE FUNCTION tailcar_trim_events(most bigint, OUT jobs bigint, OUT events bigint)
 RETURNS record
 LANGUAGE plpgsql
 SET plan_cache_mode TO 'force_generic_plan'
 SET enable_seqscan TO 'off'
 SET enable_bitmapscan TO 'off'
 SET enable_sort TO 'off'
 SET jit TO 'off'
 SET search_path TO 'pg_catalog', 'tailcar_outbox', 'pg_temp'
AS $function$
declare
    -- This many jobs keep their events, so that outbox_event never becomes tiny. Sessions cache their query plans, and a plan
    -- that was made for a tiny table would read every row once a backlog builds up.
    kept  constant integer := 10000;
    since timestamptz;
    until timestamptz;
begin
    select trimmed_until into since from tailcar_retention for update;
    select coalesce(dismissed_at, finished_at) into until
      from job
     where finished_at is not null and dead_reason is null and coalesce(dismissed_at, finished_at) > since
     order by coalesce(dismissed_at, finished_at) desc
    offset kept limit 1;

    -- Jobs are read and events deleted in one statement, and so in one snapshot. Otherwise a job could be deleted and enqueued
    -- again with the same id in between, and would lose its new event.
    with succeeded as (
        select job_type, job_id, redrive_generation, coalesce(dismissed_at, finished_at) as at
          from job
         where finished_at is not null and dead_reason is null
           and coalesce(dismissed_at, finished_at) > since and coalesce(dismissed_at, finished_at) <= until
         order by coalesce(dismissed_at, finished_at)
         fetch first (most) rows with ties
    ), trimmed as (
        delete from outbox_event
         where event_id = any(array(select tailcar_event_id(job_type, job_id, generate_series(0, redrive_generation))
                                      from succeeded
                                     -- Integration events are kept, since tailcar_publish needs their rows to recognise a
                                     -- repeated id.
                                     where job_type <> 'tailcar-event'))
           and status = 'PUBLISHED'
        returning true
    )
    select count(*), (select count(*) from trimmed), max(at) into jobs, events, until from succeeded;
    update tailcar_retention set trimmed_until = until where jobs > 0;
end
$function$;
