-- Written by `make prepare`. Edit the comments here, but change the rest with a migration.

-- This single row records what runs the jobs of this database: either a local run on a developer's machine, or deployed
-- stacks or workers. The table is empty until one of them has started.
CREATE TABLE tailcar_runner (
    only_row boolean NOT NULL DEFAULT true,
    is_local boolean NOT NULL,
    -- The workers choose one of them to look for jobs whose message was lost, so that not all of them do. This is that
    -- worker's id, and it has the task until reconciles_until.
    reconciler uuid,
    reconciles_until timestamp with time zone,
    -- The ids of the CloudFormation stacks that were deployed on this outbox. There are several only if they share it.
    -- Deleting a stack does not remove its id.
    stacks text[] NOT NULL DEFAULT '{}'::text[],
    -- When the column stacks last changed. A stack whose relay has not run could be mistaken for a deleted one. For a
    -- few minutes after this time it is not, because CloudFormation may still be creating it.
    stacks_changed_at timestamp with time zone,
    CONSTRAINT tailcar_runner_pkey PRIMARY KEY (only_row),
    CONSTRAINT tailcar_runner_has_one_row CHECK (only_row)
);
