-- Written by `make prepare`. Edit the comments here, but change the rest with a migration.

-- Each row is one job. This table alone decides what state a job is in, while a message only tells a consumer to look
-- here.
CREATE TABLE job (
    -- If the job was enqueued with a key, or with an identity (a key made of several named fields), its id is the
    -- SHA-256 of its type and that key or identity, as canonical JSON. So the same work gets the same id from every
    -- writer. Any other job gets a random id from tailcar_random_id.
    job_id text COLLATE "C" NOT NULL,
    job_type text NOT NULL,
    destination text COLLATE "C" NOT NULL,
    -- PENDING, CLAIMED, RETRY, SUCCEEDED or DEAD. tailcar_state gives the finer states that people see.
    status text NOT NULL DEFAULT 'PENDING'::text,
    -- How many attempts the job has used in this redrive generation. The count rises at the claim, so that an attempt
    -- which crashes its process counts too. It is lowered again if the job was snoozed, or was interrupted through no
    -- fault of its own.
    attempt_count integer NOT NULL DEFAULT 0,
    max_attempts integer NOT NULL,
    -- How often the job was interrupted without using up an attempt, for example by a lock, a lost connection or a lack
    -- of time. The 20th interruption does use up an attempt, so that the job cannot repeat forever. Each attempt that
    -- is used up resets this count.
    blocked_count integer NOT NULL DEFAULT 0,
    -- How often the job was snoozed in this redrive generation, for example because its handler returned the answer
    -- "later" or "busy". A snooze uses up no attempt.
    deferred_count integer NOT NULL DEFAULT 0,
    -- No claim succeeds before this time.
    next_attempt_at timestamp with time zone NOT NULL DEFAULT now(),
    -- The token of the current claim, or null if the job is not claimed. Each claim gets a new token, so a consumer
    -- that has lost its claim cannot end the job. The token normally comes from tailcar_claim_token and contains the
    -- time of the claim. Consumers of 0.1.0, and claims from before migration 0054, use a random token without a time.
    claimed_by uuid,
    -- When the current claim runs out, by the database's clock. Until then no other consumer can take the job over.
    lease_until timestamp with time zone,
    -- This number starts at 0. It rises with each redrive, and with each reschedule that needs a new event. A message
    -- names the generation that it was written for, and consumers ignore a message of an older one.
    redrive_generation integer NOT NULL DEFAULT 0,
    -- The handler's arguments. Enqueuing the same id again with a different payload is reported as a conflict.
    payload jsonb NOT NULL,
    -- The S3 object that the job reads, if any: artifact_length bytes from artifact_offset on. If the same job is
    -- enqueued again with another object, that is no conflict, and this one stays.
    artifact_key text COLLATE "C",
    artifact_offset bigint,
    artifact_length bigint,
    artifact_state text COLLATE "C"
        GENERATED ALWAYS AS (CASE WHEN artifact_key IS NOT NULL THEN 'REFERENCED'::text ELSE NULL::text END) STORED,
    dataset text COLLATE "C",
    window_start timestamp with time zone,
    -- A job may be tied to a window of collected data, which dataset and window_start name in collection_window. This
    -- is the generation that the window had when the job was enqueued. If the window has a newer one at the claim, the
    -- job dies as STALE. All three columns are null for a job without a window.
    window_generation integer,
    -- The job expires once this much time has passed since enqueued_at. Null means that it never expires.
    max_age interval,
    -- Why the job died, as one word in capitals, such as EXPIRED. It is set exactly when the status is DEAD.
    dead_reason text,
    last_error text,
    -- When the reconciler or an operator last caused the job's message to be sent again.
    last_requeued_at timestamp with time zone,
    -- How often the reconciler has taken the job's message for lost and had it sent again, in this redrive generation.
    -- After each time it waits twice as long, up to a cap, before it does so again.
    requeue_count integer NOT NULL DEFAULT 0,
    -- When the job was cancelled, or an operator dismissed it after it had died. From then on the job fires no alarm,
    -- and the janitor deletes it once the retention period has passed.
    dismissed_at timestamp with time zone,
    trace_header text,
    created_at timestamp with time zone NOT NULL DEFAULT now(),
    -- When the job was enqueued or last redriven. If it was scheduled or rescheduled for later, this is when it is due.
    enqueued_at timestamp with time zone NOT NULL DEFAULT clock_timestamp(),
    -- When the job became SUCCEEDED or DEAD, and null in every other status. Indexes test this column instead of the
    -- status, so that a claim has no index to update.
    finished_at timestamp with time zone,
    -- A job can start a workflow in another service, such as Temporal, and the workflow's id ends in this number. A
    -- redrive normally leaves the number unchanged, so that the job cannot start a second workflow under a new id. The
    -- number is set to the new redrive_generation only if the job certainly started none: it died of WORKFLOW_CONFLICT,
    -- or of WORKFLOW_REFUSED at its only try with that id. See tailcar_carry_workflow.
    workflow_generation integer NOT NULL DEFAULT 0,
    -- The first 256 characters of the key from which the job's id was computed, so that people can search by key. A
    -- failure job has a random id, and its key is "failure:" followed by the id of the job that died.
    job_key text COLLATE "C",
    -- A job's ordering_key, which the relay sends as the SQS message group, is normally stored only in its row of
    -- outbox_event. That row is deleted if it is still unsent when the job is cancelled, expires or dies while parked.
    -- The key is then saved here, so that a redrive or a reschedule can give the new event the same one.
    kept_ordering_key text COLLATE "C",
    -- The group whose limit the job has to wait for (see tailcar_turn), or null if it has no group. It is the empty
    -- string for a job that has no group, but has been parked to wait for its destination's limits.
    group_name text COLLATE "C",
    -- A job is parked while it waits for a limit to let it run (see tailcar_turn). Its next_attempt_at is then far in
    -- the future, and this column keeps the time at which it is really due. It is null while the job is not parked.
    ready_at timestamp with time zone,
    -- How many milliseconds the successful attempt took. The consumer reports this, or else it is measured from the
    -- claim. It is null if neither is possible.
    ran_ms bigint,
    -- How the attempt that wrote last_error ended: failed, snoozed, no_handler if the consumer had no handler for the
    -- job, or bad_payload if it could not read the payload. If the attempt was interrupted and did not count, the value
    -- is the cause: lock, connection, shutdown, deadline (it ran out of time) or other. The value process means that a
    -- worker's child process died or stalled. Two values isolate the next attempt from other jobs: after deadline it
    -- gets a Lambda invocation to itself, and after process a child process. Read this column through
    -- tailcar_last_ending.
    last_ending text,
    -- The size of the payload as the text that a consumer receives, if that is above 128 KiB, and otherwise null. A job
    -- with such a large payload is never claimed in a batch, since it needs much memory.
    payload_bytes integer,
    -- This is set only for a failure job, which is enqueued when another job dies. It holds the job_id and
    -- redrive_generation of the job that died, with the reason and the error of its death.
    death jsonb,
    -- How many claims in a row have found the job unrunnable: their process had no handler for it, or could not read
    -- its payload. This and unrunnable_since are up to date only while last_ending is no_handler or bad_payload. See
    -- tailcar_wait_for_release.
    unrunnable_count integer,
    -- When the first of those claims ended.
    unrunnable_since timestamp with time zone,
    -- When the writer first asked the job to run, which a reschedule or a redrive does not change. tailcar_difference compares
    -- repeats of the key with it. It is null for a job from before 0.2, which matches any time and any group.
    requested_at timestamp with time zone,
    -- How far in the future requested_at was, or null if the job was due at once.
    requested_delay interval,
    -- Whether the job's last cancellation came from the service, and not from an operator.
    is_cancelled_by_service boolean NOT NULL DEFAULT false,
    -- This and awaits_max_age are true if the writer left that value out before the job's type was declared. A claim then
    -- takes it from the type (see tailcar_limits_from_type).
    awaits_max_attempts boolean NOT NULL DEFAULT false,
    awaits_max_age boolean NOT NULL DEFAULT false,
    CONSTRAINT job_pkey PRIMARY KEY (job_id),
    CONSTRAINT job_artifact_fkey FOREIGN KEY (artifact_key, artifact_state) REFERENCES artifact(key, state)
) WITH (fillfactor=50, autovacuum_vacuum_threshold=1000, autovacuum_vacuum_cost_delay=0, autovacuum_vacuum_scale_factor=0.1);

CREATE INDEX job_awaits_operator ON job USING btree (destination, finished_at, job_id) WHERE dead_reason <> 'STALE'::text
    AND dismissed_at IS NULL;

CREATE INDEX job_by_artifact ON job USING btree (artifact_key) WHERE artifact_key IS NOT NULL;

CREATE INDEX job_by_key ON job USING btree (job_key) WHERE job_key IS NOT NULL;

CREATE INDEX job_dead ON job USING btree (finished_at, job_id) WHERE dead_reason IS NOT NULL;

CREATE INDEX job_finished ON job USING btree (COALESCE(dismissed_at, finished_at)) WHERE finished_at IS NOT NULL
    AND (dead_reason IS NULL OR dead_reason = 'STALE'::text OR dismissed_at IS NOT NULL);

CREATE INDEX job_settled ON job USING btree (finished_at, job_id) WHERE dead_reason = 'STALE'::text OR dismissed_at IS NOT NULL;

CREATE INDEX job_unfinished ON job USING btree (destination, enqueued_at) WHERE finished_at IS NULL;
