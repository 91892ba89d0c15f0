-- Written by `make prepare`. Edit the comments here, but change the rest with a migration.

-- Each row holds the closing prices of one minute, as they were when the day's row in price_checkpoint was computed
-- from them. After a correction, a job compares them with price_bar to find the symbols that it has to search again for
-- large moves.
CREATE TABLE price_checkpoint_window (
    dataset text COLLATE "C" NOT NULL,
    session_date date NOT NULL,
    window_start timestamp with time zone NOT NULL,
    generation integer NOT NULL,
    closes json NOT NULL,
    CONSTRAINT price_checkpoint_window_pkey PRIMARY KEY (dataset, session_date, window_start),
    CONSTRAINT price_checkpoint_window_fkey FOREIGN KEY (dataset, session_date) REFERENCES price_checkpoint(dataset, session_date)
        ON DELETE CASCADE DEFERRABLE INITIALLY DEFERRED
);
