-- Written by `make prepare`. Edit the comments here, but change the rest with a migration.

-- Each row is one trading day of one dataset. A job locks the row while it computes that day's large price moves (see
-- price_trigger), so that two jobs never do so at once.
CREATE TABLE trading_session (
    dataset text COLLATE "C" NOT NULL,
    session_date date NOT NULL,
    CONSTRAINT trading_session_pkey PRIMARY KEY (dataset, session_date)
);
