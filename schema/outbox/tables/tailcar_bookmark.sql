-- Written by `make prepare`. Edit the comments here, but change the rest with a migration.

-- While an old snapshot is open, such as a backup's, PostgreSQL cannot remove dead rows, and index scans have to pass
-- them all. A bookmark records where a destination's live rows begin in the indexes that tailcar_admit reads, so that
-- its scans can start there. A destination has one only while that saves work. Deleting a bookmark is safe, and only
-- makes scans slower.
CREATE TABLE tailcar_bookmark (
    destination text COLLATE "C" NOT NULL,
    -- Each new bookmark is a new row with a higher id, and the old row is deleted. Updating one row would be slower,
    -- since finding it would mean passing all of its old versions.
    bookmark_id bigint NOT NULL GENERATED ALWAYS AS IDENTITY,
    taken_at timestamp with time zone NOT NULL DEFAULT clock_timestamp(),
    -- The transaction that wrote the bookmark. The bookmark is used only while this equals the row's xmin. So one that
    -- was edited, or restored into a server with other transaction ids, is ignored.
    taken_by xid8 NOT NULL DEFAULT pg_current_xact_id(),
    -- A snapshot from before tailcar_admit read the destination's notes, for groups and for parents. It deleted all
    -- of them, so later calls need to read only the notes of transactions that this snapshot could not see. It is null if
    -- there were too many notes for one call.
    notes_seen pg_snapshot,
    -- Searches of tailcar_turn by wake_at start at this time. If a turn gets an earlier wake_at, its row in
    -- tailcar_group_note reports that, and this time is moved back.
    wakes_from timestamp with time zone NOT NULL,
    -- Searches of tailcar_group_look start at this time, since no row of the destination has an earlier look_at.
    looks_from timestamp with time zone NOT NULL,
    -- The search for expired counters in tailcar_admission starts at this time, since the earlier ones have been
    -- deleted.
    counts_from timestamp with time zone NOT NULL,
    -- tailcar_admit searches for due events from this time on, since no unsent event was due earlier when the bookmark
    -- was taken. An earlier event that commits late cannot evade the rate, because tailcar_hold_back checks each event
    -- before it is sent.
    events_from timestamp with time zone NOT NULL,
    -- The search for admitted jobs that have not started begins at this value of tailcar_turn.let_in_at. The jobs that
    -- the destination's rate admitted earlier have all started, or their admission has lapsed.
    unstarted_from timestamp with time zone NOT NULL,
    CONSTRAINT tailcar_bookmark_pkey PRIMARY KEY (destination, bookmark_id)
) WITH (autovacuum_vacuum_scale_factor=0, autovacuum_vacuum_threshold=1000, autovacuum_vacuum_cost_delay=0);
