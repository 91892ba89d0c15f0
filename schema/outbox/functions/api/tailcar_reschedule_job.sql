-- Sets a new time for a waiting or cancelled job to run, in the caller's transaction, and restores all of its attempts. The outcome
-- is RESCHEDULED, TOO_LATE or UNKNOWN, and `was` is the state that the job was in.
CREATE OR REPLACE FUNCTION tailcar_reschedule_job(job_id text, run_at timestamp with time zone, OUT outcome text, OUT was text)
 RETURNS record
 LANGUAGE plpgsql
 SECURITY DEFINER
 SET search_path TO 'pg_catalog', 'tailcar_outbox', 'pg_temp'
AS $function$
declare
    due_at timestamptz;
    known  job;
begin
    if run_at is null then
        raise invalid_parameter_value using message = 'run_at is missing';
    end if;
    select * into known from job where job.job_id = $1 and job_type <> 'tailcar-event' for no key update;
    if not found then
        outcome := 'UNKNOWN';
        return;
    end if;
    was := tailcar_state(known.status, tailcar_due_at(known.enqueued_at), known.dead_reason, known.dismissed_at);
    due_at := coalesce(tailcar_due_at(run_at), clock_timestamp());
    -- A job that is running, has succeeded or is dead cannot be rescheduled. Neither can a job that was cancelled during its only
    -- attempt: its handler may have kept running, and a job with a single attempt must not start twice.
    if was in ('running', 'succeeded', 'dead') or (known.max_attempts, known.attempt_count) = (1, 1) then
        outcome := 'TOO_LATE';
        return;
    end if;
    outcome := 'RESCHEDULED';

    -- Neither of the two paths below locks the job's existing event, since the relay would then have to wait for the caller's
    -- commit.
    if known.status = 'PENDING' and due_at >= known.enqueued_at then
        -- A job that is only postponed keeps its event. Its message will arrive too early, and the consumer will make the job
        -- wait.
        --
        -- The update assigns the status although it does not change. On a Citus cluster, that assignment fires the trigger
        -- tailcar_fence, which forces two-phase commit. Without the trigger, a crash could commit the caller's rows on another
        -- node and lose the job's new time.
        update job set status = 'PENDING', enqueued_at = due_at, next_attempt_at = due_at where job.job_id = $1;
        return;
    end if;

    -- Any other job starts a new generation with a new event. Cancelling it first fires the trigger that deletes the old
    -- generation's event at the commit, if that event is unsent.
    perform tailcar_cancel_job(known.job_id);
    update job
       set status             = 'PENDING',
           redrive_generation = redrive_generation + 1,
           attempt_count      = 0,
           blocked_count      = 0,
           deferred_count     = 0,
           requeue_count      = 0,
           last_requeued_at   = null,
           dead_reason        = null,
           last_error         = null,
           finished_at        = null,
           dismissed_at       = null,
           enqueued_at        = due_at,
           next_attempt_at    = due_at
     where job.job_id = $1
    returning * into known;
    insert into outbox_event (event_id, job_id, event_type, destination, redrive_generation, body,
                              ordering_key, trace_header, created_at, next_attempt_at)
    values (tailcar_event_id(known.job_type, known.job_id, known.redrive_generation), known.job_id, known.job_type,
            known.destination, known.redrive_generation,
            tailcar_message(1, known.job_type, known.job_id, known.redrive_generation),
            coalesce((select ordering_key
                        from outbox_event
                       where event_id = tailcar_event_id(known.job_type, known.job_id, known.redrive_generation - 1)),
                     known.kept_ordering_key),
            known.trace_header, due_at, due_at);
end
$function$;

-- Reschedules the job with this type and key.
CREATE OR REPLACE FUNCTION tailcar_reschedule_job(job_type text, key text, run_at timestamp with time zone, OUT outcome text, OUT was text)
 RETURNS record
 LANGUAGE sql
    return tailcar_reschedule_job(tailcar_job_id(job_type, pg_catalog.json_build_object('key', key)), run_at);
