-- Written by `make prepare`. To change it, add a migration.

-- Where the live turns of a group were in one snapshot. tailcar_catch_up adds those that have changed since, so a
-- bookmark of any age hides no turn. It is replaced and checked as a tailcar_bookmark is, and deleting one costs only
-- time.
CREATE TABLE tailcar_group_bookmark (
    destination text COLLATE "C" NOT NULL,
    group_name text COLLATE "C" NOT NULL,
    -- The group's rows in tailcar_group_look and tailcar_admission all have a higher version than this.
    bookmark_id bigint NOT NULL GENERATED ALWAYS AS IDENTITY,
    taken_at timestamp with time zone NOT NULL DEFAULT clock_timestamp(),
    taken_by xid8 NOT NULL DEFAULT pg_current_xact_id(),
    turns_seen pg_snapshot NOT NULL,
    -- These ranges cover the places of the waiting turns. The next two do so for their states.
    waiting int8multirange NOT NULL,
    admitted int8multirange NOT NULL,
    pausing int8multirange NOT NULL,
    -- These ranges cover the turns that are retrying, pausing or dead.
    held int8multirange NOT NULL,
    -- No turn of tailcar_timed_turns is due earlier.
    timed_from timestamp with time zone NOT NULL,
    CONSTRAINT tailcar_group_bookmark_pkey PRIMARY KEY (destination, group_name, bookmark_id)
) WITH (autovacuum_vacuum_scale_factor=0, autovacuum_vacuum_threshold=1000, autovacuum_vacuum_cost_delay=0);
