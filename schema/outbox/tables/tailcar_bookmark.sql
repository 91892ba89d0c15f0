-- Written by `make prepare`. To change it, add a migration.

-- Where the live rows of a destination begin, in the indexes that tailcar_admit reads. A destination has a bookmark
-- only while many dead rows lie before them. Deleting one costs only time.
CREATE TABLE tailcar_bookmark (
    destination text COLLATE "C" NOT NULL,
    -- A bookmark is replaced and never updated, because finding an updated row means passing all its old versions.
    bookmark_id bigint NOT NULL GENERATED ALWAYS AS IDENTITY,
    taken_at timestamp with time zone NOT NULL DEFAULT clock_timestamp(),
    -- A bookmark counts only while this is its xmin. So one that was edited, or restored into a server with other
    -- transaction ids, is ignored.
    taken_by xid8 NOT NULL DEFAULT pg_current_xact_id(),
    -- The notes that this snapshot saw have all been deleted. Null if admission has yet to catch up with the notes.
    notes_seen pg_snapshot,
    -- No turn has an earlier wake_at, unless a note says so.
    wakes_from timestamp with time zone NOT NULL,
    -- No group is queued for an earlier look.
    looks_from timestamp with time zone NOT NULL,
    -- The rows of tailcar_admission before this time have expired and are deleted.
    counts_from timestamp with time zone NOT NULL,
    -- No event was due earlier. One that commits late still passes tailcar_hold_back before it is sent.
    events_from timestamp with time zone NOT NULL,
    -- The jobs that the destination's rate admitted earlier have all started.
    unstarted_from timestamp with time zone NOT NULL,
    CONSTRAINT tailcar_bookmark_pkey PRIMARY KEY (destination, bookmark_id)
) WITH (autovacuum_vacuum_scale_factor=0, autovacuum_vacuum_threshold=1000, autovacuum_vacuum_cost_delay=0);
