-- Written by `make prepare`. Edit the comments here, but change the rest with a migration.

-- Each row says why a destination's consumer last failed to start. The next consumer that starts successfully deletes
-- the row.
CREATE TABLE tailcar_start_failure (
    destination text COLLATE "C" NOT NULL,
    error text NOT NULL,
    failed_at timestamp with time zone NOT NULL DEFAULT now(),
    CONSTRAINT tailcar_start_failure_pkey PRIMARY KEY (destination)
);
