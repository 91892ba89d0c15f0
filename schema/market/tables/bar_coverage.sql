-- Written by `make prepare`. Edit the comments here, but change the rest with a migration.

-- Each row tracks which minutes of prices the collector still has to request for one instrument, such as a stock, from
-- one source. The prices of one minute are called a bar (see price_bar).
CREATE TABLE bar_coverage (
    dataset text COLLATE "C" NOT NULL,
    symbol text COLLATE "C" NOT NULL,
    source text COLLATE "C" NOT NULL,
    -- The minutes for which a bar is still missing. A minute is no gap if this source has shown that nothing was traded
    -- in it. The collector records a gap before it inserts the minute's row in collection_window, and removes the gap
    -- only after the bar is committed. So a crash can cause a needless request, but cannot hide a missing bar.
    gaps tstzmultirange NOT NULL DEFAULT '{}'::tstzmultirange,
    -- The time from which this source is expected to have bars for the instrument. It is set to an hour before the
    -- collector first saw the instrument. Scheduled runs ignore earlier gaps, so they neither request those minutes nor
    -- report them as missing.
    since timestamp with time zone NOT NULL DEFAULT '-infinity'::timestamp with time zone,
    -- The minute in which a scheduled run last requested this instrument from this source. The instruments that have
    -- waited longest are requested first.
    asked_at timestamp with time zone,
    -- The last minute in which a scheduled run requested all of this instrument's unsettled minutes, and not only the
    -- newest. A minute is unsettled if it is in gaps, or if the source could still correct its bar (see final_until).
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
