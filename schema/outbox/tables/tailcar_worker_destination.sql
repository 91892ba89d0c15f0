-- Written by `make prepare`. Edit the comments here, but change the rest with a migration.

-- Each row is a destination that workers have declared, and that no relay has served since. The row stays even while no
-- worker runs. So a stack on the same outbox does not make the destination's jobs DEAD as it would for an unknown
-- destination, and keeps finished jobs for at least the workers' retention.
CREATE TABLE tailcar_worker_destination (
    destination text COLLATE "C" NOT NULL,
    -- It is zero if no worker has stated one.
    retention interval NOT NULL,
    -- When a worker with at least this retention last declared the destination. It may be up to an hour behind, to save
    -- writes.
    seen_at timestamp with time zone NOT NULL,
    CONSTRAINT tailcar_worker_destination_pkey PRIMARY KEY (destination)
);
