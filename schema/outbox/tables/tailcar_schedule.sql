-- Written by `make prepare`. Edit the comments here, but change the rest with a migration.

-- Each row records up to what time the jobs of a periodic job type have been enqueued. Each time that a schedule names
-- is called a tick, and gets one job. enqueued_until advances in the transaction that enqueues those jobs.
CREATE TABLE tailcar_schedule (
    job_type text COLLATE "C" NOT NULL,
    enqueued_until timestamp with time zone NOT NULL,
    -- The type's schedules at the time when enqueued_until last advanced. After an outage, only these get jobs for the
    -- ticks that they missed, and a newly added schedule does not.
    expressions text[] NOT NULL DEFAULT '{}'::text[],
    -- The last tick that got no job, because no worker or reconciler ran soon enough to enqueue one. skipped_at is when
    -- that was noticed.
    skipped_tick timestamp with time zone,
    skipped_at timestamp with time zone,
    -- For each of the expressions, what utc_offset is for a stored schedule. It is null if only 0.2 has advanced the row.
    utc_offsets jsonb,
    CONSTRAINT tailcar_schedule_pkey PRIMARY KEY (job_type)
);
