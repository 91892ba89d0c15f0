-- Written by `make prepare`. To change it, add a migration.

-- One row per dataset and trading day. It is locked while the triggers of that day are computed.
CREATE TABLE trading_session (
    dataset text COLLATE "C" NOT NULL,
    session_date date NOT NULL,
    CONSTRAINT trading_session_pkey PRIMARY KEY (dataset, session_date)
);
