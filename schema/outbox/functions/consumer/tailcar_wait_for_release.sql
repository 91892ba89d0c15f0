-- Ends the claim of an *unrunnable* job, whose process has no handler for it (`reason` is UNKNOWN_JOB_TYPE) or cannot read its
-- payload (BAD_PAYLOAD). That says nothing about the job, since another release may be able to run it. So the job keeps its
-- attempt and waits: one second the first time, and one second longer each further time. Short first waits let a canary among many
-- workers get its jobs soon.
--
-- Once the waits add up to an hour, the job dies with `reason`. They are counted and not timed, so that a backlog, a pause or an
-- outage uses up none. The outcomes are those of tailcar_give_back.
CREATE OR REPLACE FUNCTION tailcar_wait_for_release(
    id text,
    holder uuid,
    attempt integer,
    generation integer,
    error text,
    reason text,
    OUT outcome text,
    OUT due timestamp with time zone
)
 RETURNS record
 LANGUAGE plpgsql
 SECURITY DEFINER
 SET enable_seqscan TO 'off'
 SET jit TO 'off'
 SET search_path TO 'pg_catalog', 'tailcar_outbox', 'pg_temp'
AS $function$
declare
    waits_max     constant integer := 85;
    lacks_handler constant boolean := reason = 'UNKNOWN_JOB_TYPE';
    earlier       record;
    times         integer;
    dies          boolean;
begin
    -- The count starts again after any other ending, after a redrive, which clears last_error, and after a crash, which leaves only
    -- a row in job_failure. It also starts again once the missing handler has proved to exist in this destination.
    select unrunnable_count, unrunnable_since into earlier
      from job
     where job_id = id collate "C"
       and tailcar_last_ending(last_ending, last_error, blocked_count) in ('no_handler', 'bad_payload')
       and not exists (select from job_failure where job_id = job.job_id and failed_at > unrunnable_since)
       and case when lacks_handler then not tailcar_has_succeeded(destination, job_type, unrunnable_since) else true end;
    times := coalesce(earlier.unrunnable_count, 0) + 1;
    dies := times > waits_max;

    update job
       set status           = case when dies then 'DEAD' else 'RETRY' end,
           dead_reason      = case when dies then reason end,
           finished_at      = case when dies then clock_timestamp() end,
           attempt_count    = attempt_count - (not dies)::integer,
           next_attempt_at  = case when dies then next_attempt_at else tailcar_uncrowded_time(destination, times * interval '1 s') end,
           unrunnable_count = case when not dies then times end,
           unrunnable_since = case when not dies then coalesce(earlier.unrunnable_since, clock_timestamp()) end,
           last_ending      = case when dies then 'failed' when lacks_handler then 'no_handler' else 'bad_payload' end,
           last_error       = error,
           claimed_by       = null,
           lease_until      = null
     where job_id = id collate "C"
       and claimed_by = holder
       and status = 'CLAIMED'
       and attempt_count = attempt
       and redrive_generation = generation
    -- Even a short wait is spent in the outbox, since SQS would move a message that returns so often to the dead-letter queue.
    returning case when dies then 'dead'
                   when tailcar_resend(job_type, job_id, redrive_generation, next_attempt_at) then 'in_outbox'
                   else 'waiting'
              end,
              next_attempt_at
         into outcome, due;
    outcome := coalesce(outcome, 'lost');
end
$function$;
