-- Written by `make prepare`. Edit the comments here, but change the rest with a migration.

-- This is the audit log. Each row records an operator's action, such as a redrive, pause or deletion: who did it, when
-- and why. A change of a limit or of the retention is recorded too, with the host that caused it. A row is written in
-- the transaction of its action, and never changed.
CREATE TABLE operator_action (
    action_id bigint NOT NULL GENERATED ALWAYS AS IDENTITY,
    action text NOT NULL,
    who text NOT NULL,
    why text NOT NULL,
    -- What the operator asked for, such as job ids, a filter with a limit and a rate, or a destination.
    selection jsonb NOT NULL,
    -- True if the action was only a preview. Nothing was changed then, and result says what would have happened.
    dry_run boolean NOT NULL,
    -- The ids of the selected jobs, grouped by what happened to each. For a pause or a resume it names the destination
    -- instead.
    result jsonb NOT NULL,
    acted_at timestamp with time zone NOT NULL DEFAULT now(),
    CONSTRAINT operator_action_pkey PRIMARY KEY (action_id),
    CONSTRAINT operator_action_is_known
        CHECK (action = ANY (ARRAY['REDRIVE'::text, 'DISMISS'::text, 'CANCEL'::text, 'RUN_NOW'::text, 'MOVE'::text, 'SIGNAL'::text,
        'PAUSE'::text, 'RESUME'::text, 'DELETE'::text, 'COPY'::text, 'LIMIT'::text, 'RETENTION'::text])) NOT VALID,
    CONSTRAINT operator_action_who_not_empty CHECK (who <> ''::text),
    CONSTRAINT operator_action_why_not_empty CHECK (why <> ''::text)
);

CREATE INDEX operator_action_result ON operator_action USING gin (result jsonb_path_ops);
