-- Written by `make prepare`. To change it, add a migration.

-- Each row is the bar of one symbol for one minute, after all corrections so far. Its numbers have exactly the digits
-- that the source gave.
CREATE TABLE price_bar (
    dataset text COLLATE "C" NOT NULL,
    symbol text COLLATE "C" NOT NULL,
    window_start timestamp with time zone NOT NULL,
    open numeric NOT NULL,
    high numeric NOT NULL,
    low numeric NOT NULL,
    close numeric NOT NULL,
    volume numeric NOT NULL,
    -- How often a source has corrected the values of this bar.
    corrections smallint NOT NULL DEFAULT 0,
    -- The position of its source in the configuration, from 0; null if unknown.
    source_rank smallint,
    -- The source gave no volume, as for an index or a currency pair. The volume is then 0.
    volume_missing boolean NOT NULL DEFAULT false,
    -- True if a backfill added this bar to a window that was otherwise collected live. Triggers ignore such bars, as
    -- they ignore windows that were wholly backfilled.
    from_backfill boolean NOT NULL DEFAULT false,
    CONSTRAINT price_bar_pkey PRIMARY KEY (dataset, window_start, symbol),
    CONSTRAINT price_bar_window_fkey FOREIGN KEY (dataset, window_start) REFERENCES collection_window(dataset, window_start),
    CONSTRAINT price_bar_high_is_highest CHECK (high >= open AND high >= close),
    CONSTRAINT price_bar_low_is_lowest CHECK (low <= open AND low <= close),
    CONSTRAINT price_bar_prices_positive CHECK (low > 0::numeric),
    CONSTRAINT price_bar_symbol_not_empty CHECK (symbol <> ''::text),
    CONSTRAINT price_bar_volume_not_negative CHECK (volume >= 0::numeric)
);
