-- Written by `make prepare`. To change it, add a migration.

-- Where the trigger rules stand for each symbol of a session. A cache: without it the next price job starts at the
-- open.
CREATE TABLE price_checkpoint (
    dataset text COLLATE "C" NOT NULL,
    session_date date NOT NULL,
    -- Digest of the rules and of the format of state. Any other is discarded.
    fingerprint text NOT NULL,
    state bytea NOT NULL,
    CONSTRAINT price_checkpoint_pkey PRIMARY KEY (dataset, session_date),
    CONSTRAINT price_checkpoint_session_fkey FOREIGN KEY (dataset, session_date) REFERENCES trading_session(dataset, session_date)
        ON DELETE CASCADE
);
