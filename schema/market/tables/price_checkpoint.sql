-- Written by `make prepare`. Edit the comments here, but change the rest with a migration.

-- Each new minute of prices gets a job that searches the trading day for large moves (see price_trigger). Each row
-- saves how far that search has got for one dataset and day, so that the next job can continue from there. It is only a
-- cache: without it, the job searches the day again from the open.
CREATE TABLE price_checkpoint (
    dataset text COLLATE "C" NOT NULL,
    session_date date NOT NULL,
    -- A hash of the settings that decide what counts as a large price move, and of the format of the column state. A
    -- job that computes a different hash discards the checkpoint, and searches the day again from the open.
    fingerprint text NOT NULL,
    state bytea NOT NULL,
    CONSTRAINT price_checkpoint_pkey PRIMARY KEY (dataset, session_date),
    CONSTRAINT price_checkpoint_session_fkey FOREIGN KEY (dataset, session_date) REFERENCES trading_session(dataset, session_date)
        ON DELETE CASCADE
);
