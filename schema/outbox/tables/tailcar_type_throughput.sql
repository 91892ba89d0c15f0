-- Written by `make prepare`. Edit the comments here, but change the rest with a migration.

-- Each row counts the successes and failures of one job type in the period that begins at start. A period is a minute
-- for the last day, and an hour for the week before. A period with neither a success nor a failure has no row.
CREATE TABLE tailcar_type_throughput (
    job_type text COLLATE "C" NOT NULL,
    start timestamp with time zone NOT NULL,
    succeeded bigint NOT NULL,
    -- How many attempts failed in the period. A job that failed several times counts each time.
    failed bigint NOT NULL,
    -- How many of the jobs that succeeded have a known run time (job_success.ran_ms). The columns of waiting and run times
    -- cover only these jobs.
    timed bigint NOT NULL,
    -- The total time that the jobs waited, each from its enqueued_at until its successful attempt started.
    waited_ms bigint NOT NULL,
    longest_wait_ms bigint NOT NULL,
    ran_ms bigint NOT NULL,
    longest_run_ms bigint NOT NULL,
    counted_at timestamp with time zone NOT NULL DEFAULT now(),
    CONSTRAINT tailcar_type_throughput_pkey PRIMARY KEY (job_type, start)
);

CREATE INDEX tailcar_type_throughput_by_time ON tailcar_type_throughput USING btree (start);
