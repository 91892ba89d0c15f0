-- Written by `make prepare`. Edit the comments here, but change the rest with a migration.

-- This single row holds the retention, and the progress of the janitor, which deletes old rows.
CREATE TABLE tailcar_retention (
    only_row boolean NOT NULL DEFAULT true,
    -- When a run of the janitor last removed all the rows that were old enough. The console warns if that is too long
    -- ago.
    caught_up_at timestamp with time zone NOT NULL DEFAULT now(),
    -- The retention that is in force. A stack's janitor sets it, or else tailcar_settle_retention for the workers.
    retention interval,
    -- Since when the live workers have stated only shorter retentions than that. It is null while they do not.
    shorter_since timestamp with time zone,
    CONSTRAINT tailcar_retention_pkey PRIMARY KEY (only_row),
    CONSTRAINT tailcar_retention_has_one_row CHECK (only_row)
);
