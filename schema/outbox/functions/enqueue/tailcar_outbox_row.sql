-- Builds the row with which the job `request` enters the outbox. The job is due at `due_at`, or at once if that is null.
--
-- The caller passes the clock's time as `moment`, and draws `sequence` from tailcar_order_seq. That keeps the function stable, so the
-- planner can inline it as a set of one row. A plain row would be packed and unpacked, which costs a tenth of an enqueue.
--
-- For a new job, pass its type as `known` and its destination's limit as `rule`, if they are declared. A null max_attempts or max_age
-- then comes from the type. The later arguments are for a job that returns, and keeps what it had. Its message is not sent, and it
-- does not age, before send_from.
CREATE OR REPLACE FUNCTION tailcar_outbox_row(
    request job,
    moment timestamp with time zone,
    sequence bigint,
    due_at timestamp with time zone,
    max_attempts integer,
    max_age interval,
    known tailcar_job_type DEFAULT NULL::tailcar_job_type,
    rule tailcar_limit DEFAULT NULL::tailcar_limit,
    awaits_max_attempts boolean DEFAULT NULL::boolean,
    awaits_max_age boolean DEFAULT NULL::boolean,
    redrive_generation integer DEFAULT 0,
    workflow_generation integer DEFAULT 0,
    send_round integer DEFAULT 0,
    send_from timestamp with time zone DEFAULT NULL::timestamp with time zone,
    turn_group text DEFAULT NULL::text,
    last_ending text DEFAULT NULL::text,
    is_parent boolean DEFAULT false,
    step integer DEFAULT 0,
    is_sleeping boolean DEFAULT false
)
 RETURNS SETOF outbox
 LANGUAGE sql
 STABLE
AS $function$
    select
        request.job_id, request.destination, request.job_type, request.ordering_key, request.trace_header, request.payload_bytes,
        /* is_failure_job */ request.death is not null,
        /* has_window */ request.dataset is not null,
        request.created_at,
        /* enqueued_at */ coalesce(send_from, greatest(due_at, moment)),
        sequence, redrive_generation, workflow_generation,
        coalesce(max_attempts, known.max_attempts, tailcar_default_attempts()), coalesce(max_age, known.max_age),
        coalesce(awaits_max_attempts, max_attempts is null and known.job_type is null),
        coalesce(awaits_max_age, max_age is null and known.job_type is null),
        coalesce(turn_group, tailcar_turn_group(request, rule)),
        /* is_parked */ coalesce(turn_group, tailcar_turn_group(request, rule)) is not null,
        /* next_attempt_at */ greatest(due_at, now()),
        /* blocked_count, deferred_count */ 0, 0,
        last_ending,
        /* last_error, unrunnable_count, unrunnable_since */ null::text, null::integer, null::timestamptz,
        -- The job that stands for an integration event has no message of its own.
        /* send_at */ case when coalesce(turn_group, tailcar_turn_group(request, rule)) is null and request.job_type <> 'tailcar-event'
                           then coalesce(send_from, greatest(due_at, now()))
                      end,
        /* sent_at, send_failures, send_error, return_count, requeue_count, last_requeued_at */
        null::timestamptz, 0, null::text, 0, 0, null::timestamptz,
        send_round,
        /* is_taken, status, attempt_count, claimed_by, lease_until */
        false, case when is_sleeping then 'SLEEPING' else 'PENDING' end, 0, null::uuid, null::timestamptz,
        request.parent_id, request.part_size, is_parent, step, /* has_keep */ false
$function$;
