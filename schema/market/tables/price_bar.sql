-- Written by `make prepare`. Edit the comments here, but change the rest with a migration.

-- Each row is a bar: the opening, highest, lowest and closing price and the traded volume of one symbol in one minute.
-- A correction overwrites the row. The numbers have exactly the digits that the source gave.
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
    -- Which source delivered this bar, as its position in the dataset's configured list of sources, counted from 0. If
    -- several sources have the bar, the last in that list wins. It is null if the source is unknown.
    source_rank smallint,
    -- True if the source gave no volume, as for an index or a currency pair. The column volume is then 0.
    volume_missing boolean NOT NULL DEFAULT false,
    -- True if a backfill, which loads past prices, added this bar to a minute that was otherwise collected live. The
    -- search for large price moves (see price_trigger) ignores all backfilled bars, because a backfill enqueues no job
    -- that would compute the moves again. If the whole minute was backfilled, collection_window.backfilled says so
    -- instead.
    from_backfill boolean NOT NULL DEFAULT false,
    CONSTRAINT price_bar_pkey PRIMARY KEY (dataset, window_start, symbol),
    CONSTRAINT price_bar_window_fkey FOREIGN KEY (dataset, window_start)
        REFERENCES tailcar_outbox.collection_window(dataset, window_start),
    CONSTRAINT price_bar_high_is_highest CHECK (high >= open AND high >= close),
    CONSTRAINT price_bar_low_is_lowest CHECK (low <= open AND low <= close),
    CONSTRAINT price_bar_prices_positive CHECK (low > 0::numeric),
    CONSTRAINT price_bar_symbol_not_empty CHECK (symbol <> ''::text),
    CONSTRAINT price_bar_volume_not_negative CHECK (volume >= 0::numeric)
);
