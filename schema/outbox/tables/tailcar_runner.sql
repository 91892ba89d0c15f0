-- Written by `make prepare`. To change it, add a migration.

-- Who runs the jobs: a process on a developer's machine, or else a stack or workers. Empty until one of them has
-- started.
CREATE TABLE tailcar_runner (
    only_row boolean NOT NULL DEFAULT true,
    is_local boolean NOT NULL,
    -- The worker that looks for lost jobs until reconciles_until, so that not all of them do.
    reconciler uuid,
    reconciles_until timestamp with time zone,
    -- That of the same worker, for the others to compare with their own.
    retention interval,
    -- The id of the stack that was deployed here, or of each that shares the outbox. Deleting a stack does not remove
    -- it.
    stacks text[] NOT NULL DEFAULT '{}'::text[],
    -- For some minutes after this, a stack's first relay may be still to come.
    stacks_changed_at timestamp with time zone,
    CONSTRAINT tailcar_runner_pkey PRIMARY KEY (only_row),
    CONSTRAINT tailcar_runner_has_one_row CHECK (only_row)
);
