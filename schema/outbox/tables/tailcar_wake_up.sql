-- Written by `make prepare`. Edit the comments here, but change the rest with a migration.

-- With Profile=on-demand, the relay runs only while there is work, and writers start it with an SQS message called a
-- wake-up. This single row records which invocation of the relay is on duty, so that the others can exit. The table is
-- empty until one has run.
CREATE TABLE tailcar_wake_up (
    only_row boolean NOT NULL DEFAULT true,
    -- The invocation of the relay that is on duty, or null if none is. The value is the id of the wake-up message that
    -- started the invocation, or a random id if a schedule did.
    holder text,
    lease_until timestamp with time zone NOT NULL,
    -- This count rises whenever a wake-up starts an invocation of the relay. The invocation on duty may exit only if
    -- the count has not changed since it began its last check for work. Otherwise it could miss the job that a new
    -- wake-up announced.
    received bigint NOT NULL,
    -- After sending a wake-up, a writer sends no other for a while, and relies on the relay to keep running. So the
    -- relay stays on duty at least until this time.
    awake_until timestamp with time zone NOT NULL,
    CONSTRAINT tailcar_wake_up_pkey PRIMARY KEY (only_row),
    CONSTRAINT tailcar_wake_up_has_one_row CHECK (only_row)
) WITH (autovacuum_vacuum_scale_factor=0, autovacuum_vacuum_threshold=1000);
