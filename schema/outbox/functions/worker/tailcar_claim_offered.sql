-- Claims a job for a worker as tailcar_claim_job does, if the worker can start it now. `offer` says what it can, with these fields:
--
--   granted            What the worker has, in the words of tailcar_worker_needs.
--   grace              For how many seconds a lease must have been over before a takeover, so that a live worker can still renew it.
--   job_types          The types that the worker declares for this destination.
--   transaction_types  Those that do all their work in the job's transaction.
--   solo_types         Those that need a child process to themselves.
--
-- If the job needs more than is granted, the answer is `needs`, and the job stays free for other workers.
--
-- is_take says that the worker takes the job without a message. A caller that has locked the job's row passes in was_locked whether
-- another transaction had done so before.
CREATE OR REPLACE FUNCTION tailcar_claim_offered(
    queue text,
    id text,
    generation integer,
    lease interval,
    offer jsonb,
    is_take boolean,
    was_locked boolean DEFAULT NULL::boolean
)
 RETURNS tailcar_answer
 LANGUAGE plpgsql
 SECURITY DEFINER
 SET plan_cache_mode TO 'force_generic_plan'
 SET enable_seqscan TO 'off'
 SET search_path TO 'pg_catalog', 'tailcar_outbox', 'pg_temp'
AS $function$
declare
    seen    record;
    its     outbox;
    crashes integer := 0;
    result  tailcar_answer;
begin
    -- A transaction that locks a row leaves its id in the row's system column xmax, where the id stays after the transaction has
    -- ended. If xmax equals xmin, the lock was that of the transaction that wrote this version of the row, and does not count.
    select outbox as state, coalesce(was_locked, xmax <> 0 and xmax <> xmin) as was_locked, tailcar_worker_needs(outbox, offer) as needs
      into seen
      from outbox
     where job_id = id collate "C" and (destination = queue collate "C" and redrive_generation = generation) is true;
    its := seen.state;

    if its.lease_until <= now() and seen.was_locked then
        -- The lock may have kept the job's worker from renewing the lease, so the grace time starts again.
        update outbox
           set lease_until = now()
         where ctid = (select ctid from outbox where job_id = its.job_id and lease_until <= now() for no key update skip locked);
        result.answer := 'held';
    elsif its.lease_until <= now() then
        crashes := tailcar_crashes(id, generation, its.attempt_count);
        result.wait := its.lease_until - now() + case when seen.needs ~ 'culprit' then tailcar_backoff(lease, 120 * lease, crashes - 3)
                                                      else make_interval(secs => coalesce((offer ->> 'grace')::double precision, 0))
                                                 end;
        result.answer := case when result.wait > '0' then 'held' end;
    end if;
    -- A job that cannot be won anyway needs nothing.
    if result.answer is null and coalesce(its.lease_until, its.next_attempt_at) <= now() and not its.is_parked
       and not string_to_array(seen.needs, ' ') <@ string_to_array(coalesce(offer ->> 'granted', ''), ' ') then
        select 'needs', seen.needs, its.job_type into result.answer, result.needs, result.job_type;
    end if;

    if result.answer is null then
        if is_take and its.turn_group is null
           and exists (select from tailcar_limit where destination = queue collate "C" and rate is not null) then
            perform tailcar_hold_back(array[id collate "C"]);
        end if;
        result := tailcar_claim_job(queue, id, generation, lease, true, is_take);
    end if;
    if result.answer in ('exhausted', 'expired') and crashes > 2 then
        -- Otherwise it would have the same error as a job that only happened to run in a process that crashed.
        update job_death
           set last_error = 'it kills its process: its last attempt did not finish either, although it ran separately from the jobs '
                            'that had crashed with it. Check for an out-of-memory kill, an abort or a stack overflow'
         where job_id = its.job_id
        returning last_error into result.last_error;
    elsif was_locked is not null and result.answer in ('held', 'early') and result.wait > '0' then
        -- No worker is to read the row again until then.
        update outbox set send_at = now() + result.wait where job_id = its.job_id;
    elsif was_locked is not null and result.answer = 'needs' and its.status = 'CLAIMED' then
        -- A new version of the row, so that the caller's own lock is not taken for one that has blocked a renewal.
        update outbox set lease_until = lease_until where job_id = its.job_id;
    end if;
    result.job_id := id;
    if is_take then
        select generation, its.send_at, its.sequence into result.redrive_generation, result.send_at, result.sequence;
    end if;
    return result;
end
$function$;
