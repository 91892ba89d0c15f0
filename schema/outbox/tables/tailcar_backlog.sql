-- Written by `make prepare`. To change it, add a migration.

-- Recent sizes of each destination's backlog, unless it was tiny.
CREATE TABLE tailcar_backlog (
    destination text COLLATE "C" NOT NULL,
    measured_at timestamp with time zone NOT NULL DEFAULT now(),
    -- The jobs that were due and not finished.
    jobs bigint NOT NULL,
    -- The type with the most jobs, of which it had type_share, from 0 to 1.
    job_type text,
    type_share double precision,
    -- The same for groups, estimated from a sample.
    group_name text,
    group_share double precision,
    -- The rows of tailcar_survey, if the backlog was too large for a page or a scrape to read it whole.
    survey jsonb,
    CONSTRAINT tailcar_backlog_pkey PRIMARY KEY (destination, measured_at)
);
