-- Written by `make prepare`. To change it, add a migration.

-- The groups that tailcar_admit has yet to look at, each once, in the order in which they are served. A group without
-- parked jobs has no row.
CREATE TABLE tailcar_group_look (
    destination text COLLATE "C" NOT NULL,
    group_name text COLLATE "C" NOT NULL,
    look_at timestamp with time zone NOT NULL,
    -- It lets a look-up skip the rows that died before the group's bookmark. Only tailcar_admit writes here, and keeps
    -- one row for a group.
    version bigint NOT NULL DEFAULT nextval('tailcar_group_bookmark_bookmark_id_seq'::regclass),
    CONSTRAINT tailcar_group_look_pkey PRIMARY KEY (destination, group_name, version)
) WITH (autovacuum_vacuum_scale_factor=0, autovacuum_vacuum_threshold=1000, autovacuum_vacuum_cost_delay=0);

CREATE INDEX tailcar_group_look_due ON tailcar_group_look USING btree (destination, look_at)
    WHERE look_at > '-infinity'::timestamp with time zone;
