-- Written by `make prepare`. To change it, add a migration.

-- What was admitted within the period of a rate.
CREATE TABLE tailcar_admission (
    destination text COLLATE "C" NOT NULL,
    -- Empty for the whole destination.
    group_name text COLLATE "C" NOT NULL,
    -- Rounded up to a fiftieth of the period, so that a large rate has few rows. The row of -infinity counts the jobs
    -- that are admitted now, whenever that began.
    admitted_at timestamp with time zone NOT NULL,
    jobs integer NOT NULL,
    -- It lets a look-up skip the rows that died before the group's bookmark. tailcar_add_counts keeps one row for a
    -- group and time.
    version bigint NOT NULL DEFAULT nextval('tailcar_group_bookmark_bookmark_id_seq'::regclass),
    CONSTRAINT tailcar_admission_pkey PRIMARY KEY (destination, group_name, version, admitted_at)
) WITH (autovacuum_vacuum_scale_factor=0, autovacuum_vacuum_threshold=1000, autovacuum_vacuum_cost_delay=0);

CREATE INDEX tailcar_admission_by_time ON tailcar_admission USING btree (destination, admitted_at) WHERE jobs > 0;
