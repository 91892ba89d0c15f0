-- Written by `make prepare`. To change it, add a migration.

-- The heartbeat of each worker, for people to read. No claim, takeover or repair depends on it, and workers before
-- 0.1.3 have none.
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
    -- How many jobs the worker holds.
    running integer NOT NULL,
    -- The jobs that the worker has held for longest. Those of the last moment are left out.
    job_ids text[] NOT NULL,
    -- A job that may have killed a worker, while other jobs wait for it. They wait until suspect_until at most.
    suspect_id text,
    suspect_until timestamp with time zone,
    started_at timestamp with time zone NOT NULL,
    seen_at timestamp with time zone NOT NULL,
    has_stopped boolean NOT NULL,
    -- starting, running, stopping or in_trouble. Workers before 0.1.4 leave it null.
    state text,
    -- What the worker's health check says.
    health text,
    -- The destinations for which the worker has lately had no free slot.
    full_destinations text[],
    CONSTRAINT tailcar_worker_pkey PRIMARY KEY (worker_id)
) WITH (fillfactor=30);
