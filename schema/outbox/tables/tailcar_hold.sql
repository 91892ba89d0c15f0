-- Written by `make prepare`. Edit the comments here, but change the rest with a migration.

-- Each row, called a hold, has the limits and job types that one host (see tailcar_host) declares for one destination.
-- Hosts can disagree, for example during a deploy. tailcar_apply_holds then chooses one declaration, and copies it to
-- tailcar_limit and tailcar_job_type, where it takes effect.
CREATE TABLE tailcar_hold (
    host_id uuid NOT NULL,
    destination text COLLATE "C" NOT NULL,
    -- True if the host runs the destination's jobs, and false if its pipeline only declares the destination. The
    -- declarations of a host that runs the jobs take precedence.
    runs boolean NOT NULL,
    -- A hash of limits and job_types, which shows whether two hosts declare the same.
    digest text NOT NULL,
    limits jsonb NOT NULL,
    job_types jsonb NOT NULL,
    -- Since when some host has had these same declarations without a break. Of differing declarations, those that began
    -- last take precedence. A new host inherits this time from others with the same declarations, so that restarting an
    -- old release does not make it the newest.
    began_at timestamp with time zone NOT NULL,
    CONSTRAINT tailcar_hold_pkey PRIMARY KEY (host_id, destination),
    CONSTRAINT tailcar_hold_host_id_fkey FOREIGN KEY (host_id) REFERENCES tailcar_host(host_id) ON DELETE CASCADE
);
