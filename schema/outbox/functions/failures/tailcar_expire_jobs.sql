-- Finds a batch of a destination's jobs that are past their max_age, makes them DEAD, and returns them in `dead` for
-- the caller to log. It skips locked jobs. It also skips claimed ones, unless their lease ended before
-- `abandoned_before`.
--
-- No index has the time of expiry, since that would slow down every job. So this reads the unfinished jobs that were enqueued from
-- `since` on. `resume_at` is the `since` of the next call, or null if all were read.
CREATE OR REPLACE FUNCTION tailcar_expire_jobs(
    queue text,
    since timestamp with time zone,
    abandoned_before timestamp with time zone,
    OUT dead jsonb,
    OUT resume_at timestamp with time zone
)
 RETURNS record
 LANGUAGE plpgsql
 SECURITY DEFINER
 SET plan_cache_mode TO 'force_generic_plan'
 SET enable_seqscan TO 'off'
 SET enable_bitmapscan TO 'off'
 SET enable_sort TO 'off'
 SET jit TO 'off'
 SET lock_timeout TO '5s'
 SET search_path TO 'pg_catalog', 'tailcar_outbox', 'pg_temp'
AS $function$
declare
    jobs_max  constant integer := 1000;
    reads_max constant integer := 50000;
    -- A batch also ends at 32 MiB of payloads, since each expired job's payload may be copied into a failure job.
    bytes_max constant integer := 33554432;
    reads     integer := 0;
    bytes     integer := 0;
    job_ids   text[] := '{}';
    seen      record;
begin
    for seen in select job_id, enqueued_at, enqueued_at + max_age <= now() as is_overdue,
                       coalesce(payload_bytes, pg_column_size(payload)) as size
                  from job
                 where finished_at is null and destination = queue collate "C"
                   and enqueued_at between coalesce(since, '-infinity') and now()
                 order by enqueued_at
    loop
        -- resume_at is only a timestamp, so the next call starts again at the first job with that enqueued_at. If more than
        -- reads_max jobs had the same enqueued_at, every call would read the same ones and stop. So reads_max applies only once
        -- this call has reached a job that was enqueued after `since`.
        if cardinality(job_ids) >= jobs_max or bytes >= bytes_max
           or reads >= reads_max and seen.enqueued_at is distinct from since then
            resume_at := seen.enqueued_at;
            exit;
        end if;
        reads := reads + 1;
        continue when seen.is_overdue is not true;

        perform from job
          where job_id = seen.job_id and enqueued_at + max_age <= now()
            and (status in ('PENDING', 'RETRY') or lease_until < abandoned_before)
            for no key update skip locked;
        if found then
            job_ids := job_ids || seen.job_id;
            bytes := bytes + seen.size;
        end if;
    end loop;
    if job_ids = '{}' then
        dead := '[]';
        return;
    end if;

    -- The expired jobs' unsent events are deleted, as they are when a job is cancelled. Otherwise they would all be delivered ahead
    -- of the events of jobs that can still run.
    with unsent as (
        delete from outbox_event
         where ctid = any(array(
               select (select ctid
                         from outbox_event
                        where event_id = tailcar_event_id(job.job_type, job.job_id, job.redrive_generation)
                          and published_at is null and dead_reason is null
                          for update skip locked)
                 from job
                where job_id = any(job_ids)))
        returning job_id, ordering_key
    ), expired as (
        update job
           set status            = 'DEAD',
               dead_reason       = tailcar_expiry_reason(job),
               finished_at       = now(),
               claimed_by        = null,
               lease_until       = null,
               kept_ordering_key = coalesce((select jsonb_object_agg(job_id, ordering_key) from unsent) ->> job_id, kept_ordering_key)
         where job_id = any(job_ids)
        returning job_id, job_type, dead_reason, last_error
    )
    select jsonb_agg(expired) into dead from expired;
end
$function$;
