-- Written by `make prepare`. Edit the comments here, but change the rest with a migration.

-- Each row is one measurement of a destination's backlog from the last hour, so that the console can tell whether the
-- backlog grows. A backlog of fewer than 20 jobs is not recorded.
CREATE TABLE tailcar_backlog (
    destination text COLLATE "C" NOT NULL,
    measured_at timestamp with time zone NOT NULL DEFAULT now(),
    -- How many jobs were due and not finished.
    jobs bigint NOT NULL,
    -- The job type with the most jobs in the backlog. type_share is its share of them, from 0 to 1.
    job_type text,
    type_share double precision,
    -- The group with the most jobs in the backlog. group_share is its share of them, from 0 to 1. Both are estimated
    -- from a sample.
    group_name text,
    group_share double precision,
    -- The result of tailcar_survey, which counts the backlog's jobs by type and by what they are doing or waiting for.
    -- It is stored only for a backlog of 2,000 jobs or more, which is too large to read again for each console page or
    -- request for metrics.
    survey jsonb,
    CONSTRAINT tailcar_backlog_pkey PRIMARY KEY (destination, measured_at)
);
