-- Written by `make prepare`. To change it, add a migration.

-- Each row saves the state of the trigger rules for one trading day, so that the next price job can continue from it.
-- It is only a cache: without it, that job computes the day again from the open.
CREATE TABLE price_checkpoint (
    dataset text COLLATE "C" NOT NULL,
    session_date date NOT NULL,
    -- A hash of the trigger rules and of the format of the column state. A job ignores a checkpoint whose fingerprint
    -- differs from its own.
    fingerprint text NOT NULL,
    state bytea NOT NULL,
    CONSTRAINT price_checkpoint_pkey PRIMARY KEY (dataset, session_date),
    CONSTRAINT price_checkpoint_session_fkey FOREIGN KEY (dataset, session_date) REFERENCES trading_session(dataset, session_date)
        ON DELETE CASCADE
);
