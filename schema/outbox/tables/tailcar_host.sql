-- Written by `make prepare`. Edit the comments here, but change the rest with a migration.

-- Each row is a host: a process that has declared a pipeline's job types and limits (see tailcar_hold), and renews this
-- row while it runs. It is a worker, a local run, or the reconciler of a stack, which declares them on behalf of the
-- stack's consumers.
CREATE TABLE tailcar_host (
    host_id uuid NOT NULL,
    is_worker boolean NOT NULL,
    seen_at timestamp with time zone NOT NULL,
    -- Since when the host has renewed this row without a long gap. After a database outage all hosts look dead, so a
    -- worker treats others as dead only once this time is 30 seconds ago.
    contact_since timestamp with time zone NOT NULL,
    -- Each renewal moves this time forward. Once it has passed, another host may treat this one as dead, and delete its
    -- row and its declarations.
    held_until timestamp with time zone NOT NULL,
    -- When this host last applied the declarations of all hosts (tailcar_hold) to tailcar_job_type and tailcar_limit.
    applied_at timestamp with time zone,
    -- A summary of the rows of tailcar_hold, and of the destinations that relays served, at the time applied_at. While
    -- it is unchanged, tailcar_renew_holds can usually skip applying the declarations again.
    applied_to text,
    -- The job types whose periodic jobs this host is to enqueue, as decided at the time applied_at.
    scheduled text[],
    -- How the audit log names this host: a machine and a process, or a Lambda function.
    name text,
    -- The retention that this worker states, or zero if it states none. It is null for any other host.
    retention interval,
    CONSTRAINT tailcar_host_pkey PRIMARY KEY (host_id)
) WITH (fillfactor=30);
