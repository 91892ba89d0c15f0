-- Written by `make prepare`. Edit the comments here, but change the rest with a migration.

-- Each row has the concurrency and rate limits that currently apply to one destination. A destination without limits
-- has a row too, in which they are null. The rows are written like those of tailcar_job_type, which explains digest
-- and held_until.
CREATE TABLE tailcar_limit (
    destination text COLLATE "C" NOT NULL,
    -- How many jobs of each group may run at once. It is 1 if in_order is true or quiet is set.
    concurrency integer,
    in_order boolean NOT NULL,
    -- This is set for the limit called latest, which debounces jobs: of the waiting jobs of one type in a group, only
    -- the newest runs. It runs once no further job has been enqueued for this long, or at_most after the first was
    -- enqueued, whichever comes first.
    quiet interval,
    at_most interval,
    group_rate integer,
    group_period interval,
    -- How many jobs of the whole destination may be admitted within the time in period. group_rate and group_period set
    -- the same kind of limit for each group.
    rate integer,
    period interval,
    digest text NOT NULL,
    held_until timestamp with time zone NOT NULL,
    -- After the limit has changed, tailcar_apply_limit applies it to the existing jobs in batches. This column and
    -- applied_id are the enqueued_at and job_id of the last job that it has reached. The value is -infinity before the
    -- first batch, and infinity after the last.
    applied_until timestamp with time zone NOT NULL DEFAULT '-infinity'::timestamp with time zone,
    applied_id text COLLATE "C" NOT NULL DEFAULT ''::text,
    is_limited boolean NOT NULL GENERATED ALWAYS AS (COALESCE(concurrency, group_rate, rate) IS NOT NULL) STORED,
    -- True if a migrator has written the row ahead of a deploy, and no host has declared it since. See
    -- tailcar_apply_holds.
    is_provisional boolean NOT NULL DEFAULT false,
    -- The job types that the limit called latest debounces. It is null unless quiet is set.
    replaces text[] COLLATE "C",
    CONSTRAINT tailcar_limit_pkey PRIMARY KEY (destination),
    CONSTRAINT tailcar_limit_concurrency_check CHECK (concurrency > 0),
    CONSTRAINT tailcar_limit_group_rate_check CHECK (group_rate > 0),
    CONSTRAINT tailcar_limit_rate_check CHECK (rate > 0)
);
