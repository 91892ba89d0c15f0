-- Written by `make prepare`. Edit the comments here, but change the rest with a migration.

-- Each row records one failed attempt of a job, so that people can see the job's history. The rows are deleted together
-- with the job.
CREATE TABLE job_failure (
    job_id text COLLATE "C" NOT NULL,
    redrive_generation integer NOT NULL,
    attempt integer NOT NULL,
    error text NOT NULL,
    failed_at timestamp with time zone NOT NULL DEFAULT clock_timestamp(),
    -- False if the consumer vanished during the attempt, and a later claim took the job over or found it past its
    -- max_age.
    has_ended boolean NOT NULL DEFAULT true,
    -- The worker or the Lambda request that ran the attempt, as it has named itself in the setting tailcar.ran_on. Null
    -- if the attempt never ended.
    ran_on text,
    -- When the attempt was claimed. Null if 0.2 has recorded it.
    started_at timestamp with time zone,
    -- Whether PostgreSQL ended the job's transaction for being idle. tailcar_end_attempt counts these.
    was_idle boolean NOT NULL DEFAULT false,
    CONSTRAINT job_failure_pkey PRIMARY KEY (job_id, redrive_generation, attempt)
);

CREATE INDEX job_failure_by_time ON job_failure USING btree (failed_at);
