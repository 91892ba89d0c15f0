-- Written by `make prepare`. Edit the comments here, but change the rest with a migration.

-- Each row, called a note, tells tailcar_admit that a job of a group has changed, so that it checks the group's limit
-- again and then deletes the note. Writers and consumers only insert here, so none of them waits for another.
CREATE TABLE tailcar_group_note (
    destination text COLLATE "C" NOT NULL,
    note_id bigint NOT NULL GENERATED ALWAYS AS IDENTITY,
    group_name text COLLATE "C" NOT NULL,
    noted_at timestamp with time zone NOT NULL DEFAULT clock_timestamp(),
    -- If the job had been admitted under a rate and no longer is, counted_at and group_counted_at are copied here from
    -- its row in tailcar_turn. tailcar_refund uses them to find the counters in tailcar_admission that include the job.
    counted_at timestamp with time zone,
    group_counted_at timestamp with time zone,
    -- True if the job was admitted under a rate but never started, so that tailcar_refund lets another job run in its
    -- place. False if it did start. It is null unless counted_at or group_counted_at is set.
    is_unused boolean,
    -- The transaction that wrote the note. Transactions do not commit in the order of note_id, so tailcar_new_notes
    -- uses this column to find the notes that an earlier snapshot could not see.
    noted_by xid8 NOT NULL DEFAULT pg_current_xact_id(),
    -- A copy of the job's new tailcar_turn.wake_at. If that is before tailcar_bookmark.wakes_from, tailcar_admit would
    -- miss the job, so it moves the bookmark back to this time.
    wake_at timestamp with time zone,
    CONSTRAINT tailcar_group_note_pkey PRIMARY KEY (destination, note_id)
) WITH (autovacuum_vacuum_scale_factor=0, autovacuum_vacuum_threshold=1000, autovacuum_vacuum_cost_delay=0);

CREATE INDEX tailcar_group_note_by_writer ON tailcar_group_note USING btree (destination, noted_by);
