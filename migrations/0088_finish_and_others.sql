-- Written by `make prepare` from schema/outbox/functions.

-- Completes a job in its handler's transaction. If it cannot, it raises an error, so that the handler's writes never commit
-- without the completion. docs/protocol.md explains it.
CREATE OR REPLACE FUNCTION tailcar_finish(job_id text, token uuid)
 RETURNS void
 LANGUAGE plpgsql
 SECURITY DEFINER
 SET enable_seqscan TO 'off'
 SET lock_timeout TO '50ms'
AS $function$
declare
    held record;
begin
    if (current_setting('tailcar.claim', true) = token::text) is not true then
        raise exception 'this is not the transaction that was opened for the job: its handler has committed or rolled back'
            using errcode = 'TC002', hint = 'Begin the transaction with set_config(''tailcar.claim'', token, true).';
    end if;
    if current_setting('tailcar.only_attempt', true) = token::text then
        perform tailcar_lock_job(job_id, token);
    end if;
    select attempt_count, redrive_generation, dataset, window_start, window_generation into held
      from job
     where job.job_id = $1 collate "C" and claimed_by = token;
    if held.dataset is not null then
        perform from collection_window
          where (dataset, window_start, generation) = (held.dataset, held.window_start, held.window_generation)
            for share;
        if not found then
            raise exception 'the job''s window does not exist in the job''s generation' using errcode = 'TC003';
        end if;
    end if;
    perform tailcar_complete_or_fail(job_id, token, held.attempt_count, held.redrive_generation, null);
end
$function$;

do $$ begin
    execute format('alter function %s set search_path = pg_catalog, %I, pg_temp',
                   'tailcar_finish(text,uuid)', current_schema());
end $$;

-- Completes one job as tailcar_complete_unless_locked does, but raises an error if the claim is lost. The caller can therefore
-- send its commit in the same round trip, without reading the result first.
CREATE OR REPLACE FUNCTION tailcar_complete_or_fail(job_id text, holder uuid, attempt integer, generation integer)
 RETURNS void
 LANGUAGE plpgsql
 SET lock_timeout TO '50ms'
AS $function$
begin
    perform tailcar_complete_or_fail(job_id, holder, attempt, generation, null);
end
$function$;

-- The same, with the run time.
CREATE OR REPLACE FUNCTION tailcar_complete_or_fail(job_id text, holder uuid, attempt integer, generation integer, run_ms bigint)
 RETURNS void
 LANGUAGE plpgsql
 SET plan_cache_mode TO 'force_generic_plan'
 SET enable_seqscan TO 'off'
 SET lock_timeout TO '50ms'
AS $function$
begin
    -- This is a short cut: an update of one row is cheaper to start than tailcar_complete's statement for many. It applies only
    -- if the destination's count of pauses needs no reset.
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

    -- Now tailcar_complete either completes the job and resets the count of pauses, or finds that the claim is lost.
    if cardinality(tailcar_complete(array[job_id collate "C"], array[holder], array[attempt], array[generation],
        array[run_ms])) = 0 then
        raise exception 'the claim is lost: the job was cancelled, or taken over after its lease' using errcode = 'TC001';
    end if;
end
$function$;

do $$ begin
    execute format('alter function %s set search_path = pg_catalog, %I, pg_temp',
                   'tailcar_complete_or_fail(text,uuid,integer,integer)', current_schema());
end $$;

do $$ begin
    execute format('alter function %s set search_path = pg_catalog, %I, pg_temp',
                   'tailcar_complete_or_fail(text,uuid,integer,integer,bigint)', current_schema());
end $$;
