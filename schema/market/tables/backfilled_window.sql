-- Written by `make prepare`. To change it, add a migration.

-- Each row marks a window to which a backfill may have added bars. Those bars have from_backfill set.
CREATE TABLE backfilled_window (
    dataset text COLLATE "C" NOT NULL,
    window_start timestamp with time zone NOT NULL,
    backfilled_at timestamp with time zone NOT NULL DEFAULT now(),
    CONSTRAINT backfilled_window_pkey PRIMARY KEY (dataset, window_start)
);
