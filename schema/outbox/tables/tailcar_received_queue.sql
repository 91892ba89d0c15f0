-- Written by `make prepare`. Edit the comments here, but change the rest with a migration.

-- Each row is a queue of another service that the pipeline receives, with what `status` needs to tell whether that
-- works. tailcar_apply_received_queues adds and deletes the rows.
CREATE TABLE tailcar_received_queue (
    queue text COLLATE "C" NOT NULL,
    -- True if only workers declare the queue. Lambda polls for a stack, whose alarms watch the queue instead.
    poll_expected boolean NOT NULL DEFAULT false,
    -- When a worker last polled the queue, or else when poll_expected was set.
    polled_at timestamp with time zone NOT NULL DEFAULT now(),
    -- The last error of any receiver. It stays after a recovery.
    error text,
    failed_at timestamp with time zone,
    -- True from a failure to store a message until the next message is stored.
    has_unstored boolean NOT NULL DEFAULT false,
    CONSTRAINT tailcar_received_queue_pkey PRIMARY KEY (queue)
);
