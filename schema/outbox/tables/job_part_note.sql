-- Written by `make prepare`. Edit the comments here, but change the rest with a migration.

-- Each row has changes to the counts in job_parent. It commits with the change of the parts that it reports. Parts only
-- insert here, so none waits for another or fails at repeatable read.
CREATE TABLE job_part_note (
    -- That in job_parent, whose relay or worker adds the note.
    destination text COLLATE "C" NOT NULL,
    parent_id text COLLATE "C" NOT NULL,
    note_id uuid NOT NULL DEFAULT gen_random_uuid(),
    noted_at timestamp with time zone NOT NULL DEFAULT clock_timestamp(),
    parts bigint NOT NULL DEFAULT 0,
    succeeded bigint NOT NULL DEFAULT 0,
    dead bigint NOT NULL DEFAULT 0,
    holding bigint NOT NULL DEFAULT 0,
    cancelled bigint NOT NULL DEFAULT 0,
    size bigint NOT NULL DEFAULT 0,
    size_done bigint NOT NULL DEFAULT 0,
    -- The transaction that wrote the note, by which a bookmark finds the new ones.
    noted_by xid8 NOT NULL DEFAULT pg_current_xact_id(),
    -- Such a note counts no part. It asks admission to look whether the job `parent_id` has the signal that it waits for.
    is_signal boolean NOT NULL DEFAULT false,
    CONSTRAINT job_part_note_pkey PRIMARY KEY (destination, parent_id, noted_by, note_id)
) WITH (autovacuum_vacuum_threshold=1000, autovacuum_vacuum_scale_factor=0, autovacuum_vacuum_cost_delay=0);

CREATE INDEX job_part_note_by_writer ON job_part_note USING btree (destination, noted_by) WHERE noted_by > '0'::xid8;
