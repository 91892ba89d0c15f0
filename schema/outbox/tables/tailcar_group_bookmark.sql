-- Written by `make prepare`. Edit the comments here, but change the rest with a migration.

-- This is a bookmark (see tailcar_bookmark) for one group. It records where the group's live rows in tailcar_turn were
-- in one snapshot, so that scans can skip the dead rows around them. tailcar_catch_up adds the turns that have changed
-- since, so even an old bookmark hides none. Deleting a bookmark is safe, and only makes scans slower.
CREATE TABLE tailcar_group_bookmark (
    destination text COLLATE "C" NOT NULL,
    group_name text COLLATE "C" NOT NULL,
    -- The group's live rows in tailcar_group_look and tailcar_admission all have a higher version than this id, so
    -- searches in those tables start here.
    bookmark_id bigint NOT NULL GENERATED ALWAYS AS IDENTITY,
    taken_at timestamp with time zone NOT NULL DEFAULT clock_timestamp(),
    taken_by xid8 NOT NULL DEFAULT pg_current_xact_id(),
    turns_seen pg_snapshot NOT NULL,
    -- These ranges of tailcar_turn.place cover the group's turns in the state waiting. The columns admitted and pausing
    -- do the same for the states of those names.
    waiting int8multirange NOT NULL,
    admitted int8multirange NOT NULL,
    pausing int8multirange NOT NULL,
    -- These ranges of tailcar_turn.place cover the group's turns in the states retrying, pausing and dead, which can
    -- block the later jobs of an ordered group.
    held int8multirange NOT NULL,
    -- When the bookmark was taken, none of the group's scheduled, retrying or pausing jobs was due before this time. So
    -- tailcar_timed_turns starts its search here.
    timed_from timestamp with time zone NOT NULL,
    CONSTRAINT tailcar_group_bookmark_pkey PRIMARY KEY (destination, group_name, bookmark_id)
) WITH (autovacuum_vacuum_scale_factor=0, autovacuum_vacuum_threshold=1000, autovacuum_vacuum_cost_delay=0);
