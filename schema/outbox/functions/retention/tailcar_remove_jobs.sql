-- Deletes up to `most` jobs that succeeded, became STALE, or were dismissed or cancelled longer ago than `age`, the oldest first.
-- It skips a job that still has an unsent event. Returns how many jobs and events were deleted.
CREATE OR REPLACE FUNCTION tailcar_remove_jobs(age interval, most bigint, OUT jobs bigint, OUT events bigint)
 RETURNS record
 LANGUAGE plpgsql
 SET plan_cache_mode TO 'force_generic_plan'
 SET enable_seqscan TO 'off'
 SET enable_bitmapscan TO 'off'
 SET enable_sort TO 'off'
 SET jit TO 'off'
 SET search_path TO 'pg_catalog', 'tailcar_outbox', 'pg_temp'
AS $function$
begin
    with expired as (
        select job.ctid, own.count
          from job
         cross join lateral (
               select count(*), bool_or(event.status = 'NEW') as is_unsent
                 from outbox_event as event
                where event_id = any(array(select tailcar_event_id(job.job_type, job.job_id,
                                                                   generate_series(0, job.redrive_generation))))) as own
         where coalesce(dismissed_at, finished_at) < now() - age
           and finished_at is not null
           and (dead_reason is null or dead_reason = 'STALE' or dismissed_at is not null)
           and own.is_unsent is not true
         order by coalesce(dismissed_at, finished_at)
         limit most
           for update of job skip locked
    ), removed as (
        delete from job where ctid = any(array(select ctid from expired)) returning true
    )
    select (select count(*) from removed), coalesce(sum(count), 0) into jobs, events from expired;
end
$function$;
