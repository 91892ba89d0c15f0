-- Written by `make prepare`. Edit the comments here, but change the rest with a migration.

-- Each row is the latest heartbeat of one worker, and serves only to show people what the workers are doing. Claiming
-- and recovering jobs never depend on it.
CREATE TABLE tailcar_worker (
    worker_id uuid NOT NULL,
    host text NOT NULL,
    pid bigint NOT NULL,
    -- The version of Tailcar.
    version text NOT NULL,
    service_version text,
    -- An object with the concurrency of each destination that the worker runs.
    destinations jsonb NOT NULL,
    is_beside_stack boolean NOT NULL,
    lease interval NOT NULL,
    -- How many jobs the worker has currently claimed.
    running integer NOT NULL,
    -- The ids of up to 20 jobs that the worker has been running for longest. Jobs that it has only just claimed are
    -- left out.
    job_ids text[] NOT NULL,
    -- A suspect is a job that has crashed repeatedly, and so may crash this worker too. This is the id of a running
    -- suspect, if other jobs are waiting for it to end. They wait until suspect_until at most.
    suspect_id text,
    suspect_until timestamp with time zone,
    started_at timestamp with time zone NOT NULL,
    seen_at timestamp with time zone NOT NULL,
    has_stopped boolean NOT NULL,
    -- The state that the worker last reported: starting, running, stopping or in_trouble.
    state text,
    -- What the worker's health check says.
    health text,
    -- The destinations for which the worker has recently been running as many jobs as its concurrency allows.
    full_destinations text[],
    CONSTRAINT tailcar_worker_pkey PRIMARY KEY (worker_id)
) WITH (fillfactor=30);
