-- Written by `make prepare`. To change it, add a migration.

-- What one source of bars still owes for one instrument.
CREATE TABLE bar_coverage (
    dataset text COLLATE "C" NOT NULL,
    symbol text COLLATE "C" NOT NULL,
    source text COLLATE "C" NOT NULL,
    -- Minutes that have no bar, and for which this source has not shown that nothing was traded. A gap is written
    -- before its window is opened, and removed after its bar is committed.
    gaps tstzmultirange NOT NULL DEFAULT '{}'::tstzmultirange,
    -- When the instrument joined the dataset. Earlier gaps count only for the instrument itself, and the schedule
    -- leaves them.
    since timestamp with time zone NOT NULL DEFAULT '-infinity'::timestamp with time zone,
    -- The minute of the last scheduled request. Whoever has waited longest is asked first.
    asked_at timestamp with time zone,
    -- The minute of the last request that also covered all older minutes still in doubt.
    checked_at timestamp with time zone,
    -- Earlier minutes were checked for revisions when they were at least an hour old.
    final_until timestamp with time zone,
    -- The most symbols in its next request, after one that was refused or timed out. It narrows a failure down to its
    -- symbol.
    batch_max integer,
    CONSTRAINT bar_coverage_pkey PRIMARY KEY (dataset, symbol, source),
    CONSTRAINT bar_coverage_batch_max_positive CHECK (batch_max > 0)
) WITH (fillfactor=45);
