-- Written by `make prepare`. To change it, add a migration.

-- The last day by the minute, for the console's charts. The reconciler counts it from other tables, and counts a
-- missing row again.
CREATE TABLE tailcar_throughput (
    minute timestamp with time zone NOT NULL,
    -- Jobs that succeeded and integration events that were sent, by destination.
    succeeded jsonb NOT NULL,
    -- Failed attempts, by destination.
    failed jsonb NOT NULL,
    counted_at timestamp with time zone NOT NULL DEFAULT now(),
    -- By destination, the jobs that succeeded, and the milliseconds from due to done: of all of them, and of the
    -- longest.
    waited jsonb NOT NULL DEFAULT '{}'::jsonb,
    CONSTRAINT tailcar_throughput_pkey PRIMARY KEY (minute)
);
