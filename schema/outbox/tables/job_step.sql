-- Written by `make prepare`. Edit the comments here, but change the rest with a migration.

-- Each row is the last step that a job has committed. It stays through the job's death and redrive, so that the job
-- resumes there.
CREATE TABLE job_step (
    job_id text COLLATE "C" NOT NULL,
    step integer NOT NULL,
    checkpoint jsonb NOT NULL,
    -- The progress, as the latest step that has reported one gave it.
    done bigint,
    total bigint,
    stepped_at timestamp with time zone NOT NULL,
    -- The token of the claim that has committed the step. It lets a consumer confirm a commit whose response was lost.
    claimed_by uuid NOT NULL,
    -- From a step that sleeps or waits until the next claim, these hold the job's destination, the name of any signal that it waits
    -- for, and whether the end of the wait closes that signal. They let a redrive restore the wait.
    sleeps_in text COLLATE "C",
    awaits text COLLATE "C",
    times_out boolean NOT NULL DEFAULT false,
    CONSTRAINT job_step_pkey PRIMARY KEY (job_id)
) WITH (fillfactor=50, autovacuum_vacuum_threshold=1000, autovacuum_vacuum_scale_factor=0.1, autovacuum_vacuum_cost_delay=0);

-- It tells admission whether a destination can have notes about signals.
CREATE INDEX job_step_awaiting ON job_step USING btree (sleeps_in) WHERE awaits IS NOT NULL;
