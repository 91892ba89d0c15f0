-- Written by `make prepare`. To change it, add a migration.

-- A window that may have bars with from_backfill.
CREATE TABLE backfilled_window (
    dataset text COLLATE "C" NOT NULL,
    window_start timestamp with time zone NOT NULL,
    backfilled_at timestamp with time zone NOT NULL DEFAULT now(),
    CONSTRAINT backfilled_window_pkey PRIMARY KEY (dataset, window_start)
);
