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
    expired   jsonb[] := '{}';
    seen      record;
    overdue   outbox;
    death     job_death;
begin
    for seen in select job_id, enqueued_at, enqueued_at + max_age <= now() as is_overdue
                  from outbox
                 where destination = queue collate "C" and enqueued_at between coalesce(since, '-infinity') and now()
                 order by enqueued_at
    loop
        -- resume_at is only a timestamp, so the next call starts again at the first job with that enqueued_at. If more than
        -- reads_max jobs had the same enqueued_at, every call would read the same ones and stop. So reads_max applies only once
        -- this call has reached a job that was enqueued after `since`.
        if cardinality(expired) >= jobs_max or bytes >= bytes_max
           or reads >= reads_max and seen.enqueued_at is distinct from since then
            resume_at := seen.enqueued_at;
            exit;
        end if;
        reads := reads + 1;
        continue when seen.is_overdue is not true;

        select * into overdue
          from outbox
         where job_id = seen.job_id and (enqueued_at + max_age <= now()) is true
           and (lease_until is null or lease_until < abandoned_before)
           for update skip locked;
        continue when not found;
        death := tailcar_record_death(overdue, tailcar_expiry_reason(overdue), null);
        expired := expired || jsonb_build_object('job_id', death.job_id, 'job_type', death.job_type, 'dead_reason', death.dead_reason,
                                                 'last_error', death.last_error);
        bytes := bytes + coalesce(overdue.payload_bytes, (select pg_column_size(payload) from job where job_id = overdue.job_id));
    end loop;
    dead := to_jsonb(expired);
end
$function$;
