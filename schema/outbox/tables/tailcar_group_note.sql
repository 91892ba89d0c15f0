-- Written by `make prepare`. To change it, add a migration.

-- Says that a group has changed. Writers and consumers only insert here, so none waits for another.
CREATE TABLE tailcar_group_note (
    destination text COLLATE "C" NOT NULL,
    note_id bigint NOT NULL GENERATED ALWAYS AS IDENTITY,
    group_name text COLLATE "C" NOT NULL,
    noted_at timestamp with time zone NOT NULL DEFAULT clock_timestamp(),
    -- With group_counted_at, those of a turn that is no longer admitted.
    counted_at timestamp with time zone,
    group_counted_at timestamp with time zone,
    -- Whether that admission led to no start.
    is_unused boolean,
    -- The transaction that wrote it. Unlike note_id, this tells which notes may have committed after a snapshot.
    noted_by xid8 NOT NULL DEFAULT pg_current_xact_id(),
    -- The new wake_at of the turn, which may lie before the destination's bookmark.
    wake_at timestamp with time zone,
    CONSTRAINT tailcar_group_note_pkey PRIMARY KEY (destination, note_id)
) WITH (autovacuum_vacuum_scale_factor=0, autovacuum_vacuum_threshold=1000, autovacuum_vacuum_cost_delay=0);

CREATE INDEX tailcar_group_note_by_writer ON tailcar_group_note USING btree (destination, noted_by);
