-- Written by `make prepare`. Edit the comments here, but change the rest with a migration.

-- Each row is a job that has ended without success: it is dead, STALE or cancelled. It keeps what tailcar_revive needs
-- to move the job back to the outbox.
CREATE TABLE job_death (
    job_id text COLLATE "C" NOT NULL,
    destination text COLLATE "C" NOT NULL,
    job_type text COLLATE "C" NOT NULL,
    -- Why the job died, as one word in capitals, such as EXPIRED.
    dead_reason text NOT NULL,
    last_error text,
    last_ending text,
    enqueued_at timestamp with time zone NOT NULL,
    finished_at timestamp with time zone NOT NULL,
    -- When the job was cancelled, or an operator dismissed it after it had died. From then on the job fires no alarm,
    -- and the janitor deletes it once the retention period has passed.
    dismissed_at timestamp with time zone,
    -- Whether the job's cancellation came from the service, and not from an operator.
    is_cancelled_by_service boolean NOT NULL DEFAULT false,
    attempt_count integer NOT NULL,
    blocked_count integer NOT NULL,
    deferred_count integer NOT NULL,
    max_attempts integer NOT NULL,
    max_age interval,
    awaits_max_attempts boolean NOT NULL DEFAULT false,
    awaits_max_age boolean NOT NULL DEFAULT false,
    redrive_generation integer NOT NULL,
    workflow_generation integer NOT NULL,
    turn_group text COLLATE "C",
    send_round integer NOT NULL,
    sent_at timestamp with time zone,
    parent_id text COLLATE "C",
    -- Whether the job was cancelled because its parent was, so that restoring the parent restores it.
    is_cancelled_with_parent boolean NOT NULL DEFAULT false,
    -- If a running attempt was cancelled, its lease would have ended then. The undo job waits for that.
    lease_until timestamp with time zone,
    -- Its undo job has been claimed, so it never runs again.
    is_undone boolean NOT NULL DEFAULT false,
    CONSTRAINT job_death_pkey PRIMARY KEY (job_id)
) WITH (autovacuum_vacuum_threshold=1000, autovacuum_vacuum_scale_factor=0.1, autovacuum_vacuum_cost_delay=0);

CREATE INDEX job_death_awaits_operator ON job_death USING btree (destination, finished_at, job_id)
    WHERE dead_reason <> 'STALE'::text AND dismissed_at IS NULL;

CREATE INDEX job_death_by_parent ON job_death USING btree (parent_id, finished_at) WHERE parent_id IS NOT NULL;

CREATE INDEX job_death_of_part ON job_death USING btree (parent_id, finished_at) WHERE parent_id IS NOT NULL
    AND dead_reason <> 'STALE'::text AND dismissed_at IS NULL;

CREATE INDEX job_death_settled ON job_death USING btree (COALESCE(dismissed_at, finished_at)) WHERE dead_reason = 'STALE'::text
    OR dismissed_at IS NOT NULL;

CREATE INDEX job_death_unsendable ON job_death USING btree (destination) WHERE dead_reason = 'UNSENDABLE'::text;
