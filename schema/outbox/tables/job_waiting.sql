-- Written by `make prepare`. Edit the comments here, but change the rest with a migration.

-- Each row is a parent that waits for its parts. It is not in the outbox yet, so it has no message, takes no turn and
-- does not age. The row keeps what tailcar_stop_waiting needs to move it there. It is also the lock between those who
-- add parts (tailcar_hold_parent) and those who release or cancel the parent.
CREATE TABLE job_waiting (
    job_id text COLLATE "C" NOT NULL,
    destination text COLLATE "C" NOT NULL,
    job_type text COLLATE "C" NOT NULL,
    waiting_since timestamp with time zone NOT NULL DEFAULT clock_timestamp(),
    -- The job does not run before this time, even if its parts have ended.
    run_at timestamp with time zone NOT NULL,
    max_attempts integer NOT NULL,
    max_age interval,
    awaits_max_attempts boolean NOT NULL,
    awaits_max_age boolean NOT NULL,
    redrive_generation integer NOT NULL,
    workflow_generation integer NOT NULL,
    send_round integer NOT NULL,
    -- True if all parts had ended at the last look, and nobody has held the parent since. See tailcar_release_parents.
    is_ready boolean NOT NULL DEFAULT false,
    -- job_parent.destination, if that is another. tailcar_admit then takes the notes from there too.
    moved_from text COLLATE "C",
    CONSTRAINT job_waiting_pkey PRIMARY KEY (job_id)
) WITH (autovacuum_vacuum_threshold=1000, autovacuum_vacuum_scale_factor=0, autovacuum_vacuum_cost_delay=0);

CREATE INDEX job_waiting_by_age ON job_waiting USING btree (destination, waiting_since);

CREATE INDEX job_waiting_moved ON job_waiting USING btree (destination, moved_from) WHERE moved_from IS NOT NULL;
