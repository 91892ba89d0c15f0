-- Marks one job as SUCCEEDED. It raises an error if the claim no longer holds the job, or after waiting 50 ms for a lock
-- (tailcar_complete_unless_locked says why). An error aborts the transaction, so the handler's rows cannot commit without the
-- completion. The caller can therefore send its commit in the same round trip, without reading the result first.
--
-- run_ms is how many milliseconds the job ran. If it is null, the time since the claim is used.
CREATE OR REPLACE FUNCTION tailcar_complete_or_fail(job_id text, holder uuid, attempt integer, generation integer, run_ms bigint)
 RETURNS void
 LANGUAGE plpgsql
 SET plan_cache_mode TO 'force_generic_plan'
 SET enable_seqscan TO 'off'
 SET lock_timeout TO '50ms'
 SET search_path TO 'pg_catalog', 'tailcar_outbox', 'pg_temp'
AS $function$
begin
    -- This is a short cut: an update of one row is cheaper to start than tailcar_complete's statement for many. After a
    -- destination has been paused, a success must also reset lane.pause_count, which makes repeated pauses longer. The short cut
    -- does not do that, so it updates nothing if such a reset is due.
    update job
       set status      = 'SUCCEEDED',
           claimed_by  = null,
           lease_until = null,
           finished_at = clock_timestamp(),
           ran_ms      = coalesce(run_ms, tailcar_claim_age_ms(claimed_by))
     where job.job_id = $1 collate "C"
       and claimed_by = holder
       and status = 'CLAIMED'
       and attempt_count = attempt
       and redrive_generation = generation
       and not exists (select from lane where destination = job.destination and (paused_until <= now() or pause_count > 1));
    if found then
        return;
    end if;

    -- The update matched no row, so either lane.pause_count needs a reset or the claim is lost. In the first case
    -- tailcar_complete completes the job and does the reset. In the second it returns an empty array.
    if cardinality(tailcar_complete(array[job_id collate "C"], array[holder], array[attempt], array[generation],
        array[run_ms])) = 0 then
        raise exception 'the claim is lost: the job was cancelled, or taken over after its lease' using errcode = 'TC001';
    end if;
end
$function$;
