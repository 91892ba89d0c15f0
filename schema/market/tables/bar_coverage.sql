-- Written by `make prepare`. To change it, add a migration.

-- Each row tracks which minutes of one instrument the collector still has to request from one source of bars.
CREATE TABLE bar_coverage (
    dataset text COLLATE "C" NOT NULL,
    symbol text COLLATE "C" NOT NULL,
    source text COLLATE "C" NOT NULL,
    -- The minutes that have no bar, unless this source has shown that nothing was traded in them. The collector records
    -- a gap before it opens the window, and removes the gap after the bar is committed, so that a crash hides none.
    gaps tstzmultirange NOT NULL DEFAULT '{}'::tstzmultirange,
    -- When the instrument joined the dataset. Scheduled runs do not try to fill gaps from before that time, and such
    -- gaps do not count against the dataset.
    since timestamp with time zone NOT NULL DEFAULT '-infinity'::timestamp with time zone,
    -- The minute of the last scheduled request. The instruments that have waited longest are requested first.
    asked_at timestamp with time zone,
    -- The minute of the last request that went back over all minutes that were still missing or could still be
    -- corrected.
    checked_at timestamp with time zone,
    -- Bars before this time count as final: they were compared with the source again when they were at least an hour
    -- old.
    final_until timestamp with time zone,
    -- The largest number of symbols that the next request for this instrument may contain, or null for no extra limit.
    -- Each refused request halves it, until the symbol that causes the refusal is requested alone.
    batch_max integer,
    CONSTRAINT bar_coverage_pkey PRIMARY KEY (dataset, symbol, source),
    CONSTRAINT bar_coverage_batch_max_positive CHECK (batch_max > 0)
) WITH (fillfactor=45);
