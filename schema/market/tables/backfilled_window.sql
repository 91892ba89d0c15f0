-- Written by `make prepare`. Edit the comments here, but change the rest with a migration.

-- A backfill loads past prices, and enqueues no jobs for them. Each row marks a window (one minute, see
-- collection_window) that was collected live, and to which a backfill later added rows in price_bar. Those bars have
-- from_backfill set, and are ignored in the search for large price moves. The mark tells scanned_window which windows
-- it has to check for them.
CREATE TABLE backfilled_window (
    dataset text COLLATE "C" NOT NULL,
    window_start timestamp with time zone NOT NULL,
    backfilled_at timestamp with time zone NOT NULL DEFAULT now(),
    CONSTRAINT backfilled_window_pkey PRIMARY KEY (dataset, window_start)
);
