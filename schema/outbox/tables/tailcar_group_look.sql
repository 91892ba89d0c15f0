-- Written by `make prepare`. Edit the comments here, but change the rest with a migration.

-- This is the queue of groups for which tailcar_admit has to check whether the limit lets more jobs run. Such a check
-- is called a look. A group has at most one row, and groups are checked in the order of look_at, once that time has
-- come.
CREATE TABLE tailcar_group_look (
    destination text COLLATE "C" NOT NULL,
    group_name text COLLATE "C" NOT NULL,
    look_at timestamp with time zone NOT NULL,
    -- This number comes from the same sequence as tailcar_group_bookmark.bookmark_id. The live row of a group has a
    -- higher number than its bookmark, so a search of the primary key can start there and skip older dead rows. The key
    -- would therefore allow several rows for one group, but tailcar_admit, the only writer, keeps only one.
    version bigint NOT NULL DEFAULT nextval('tailcar_group_bookmark_bookmark_id_seq'::regclass),
    CONSTRAINT tailcar_group_look_pkey PRIMARY KEY (destination, group_name, version)
) WITH (autovacuum_vacuum_scale_factor=0, autovacuum_vacuum_threshold=1000, autovacuum_vacuum_cost_delay=0);

CREATE INDEX tailcar_group_look_due ON tailcar_group_look USING btree (destination, look_at)
    WHERE look_at > '-infinity'::timestamp with time zone;
