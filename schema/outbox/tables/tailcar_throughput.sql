-- Written by `make prepare`. Edit the comments here, but change the rest with a migration.

-- Each row counts what was done in one minute of the last day, for the console's charts. The reconciler computes the
-- rows from other tables, and computes a missing row again.
CREATE TABLE tailcar_throughput (
    minute timestamp with time zone NOT NULL,
    -- How many jobs succeeded and how many integration events were sent in this minute, added together for each
    -- destination.
    succeeded jsonb NOT NULL,
    -- How many attempts failed in this minute, for each destination.
    failed jsonb NOT NULL,
    counted_at timestamp with time zone NOT NULL DEFAULT now(),
    -- For each destination, how long the jobs that succeeded took from enqueued_at until they finished. An entry has
    -- the number of jobs, the sum of their times (total_ms) and the longest time (longest_ms).
    waited jsonb NOT NULL DEFAULT '{}'::jsonb,
    CONSTRAINT tailcar_throughput_pkey PRIMARY KEY (minute)
);
