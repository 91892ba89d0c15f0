-- Written by `make prepare`. Edit the comments here, but change the rest with a migration.

-- These counters enforce rate limits. A job is admitted when its limit lets it run (see tailcar_turn). Each row counts
-- the jobs of one group, or of a whole destination, that were admitted in one short slice of time. The rows within a
-- rate's period add up to the part of the rate that is used.
CREATE TABLE tailcar_admission (
    destination text COLLATE "C" NOT NULL,
    -- The group whose jobs the row counts. The empty string means that it counts for the whole destination.
    group_name text COLLATE "C" NOT NULL,
    -- The end of the slice of time that the row counts. A slice is a fiftieth of the rate's period, so that even a high
    -- rate needs few rows. The row with -infinity is special: it counts the admitted jobs that have not ended yet,
    -- whenever they were admitted.
    admitted_at timestamp with time zone NOT NULL,
    jobs integer NOT NULL,
    -- This number comes from the same sequence as tailcar_group_bookmark.bookmark_id. The live rows of a group all have
    -- a higher number than its bookmark, so a search of the primary key can start there and skip older dead rows. The
    -- key would therefore allow several rows for one group and time, but tailcar_add_counts keeps only one.
    version bigint NOT NULL DEFAULT nextval('tailcar_group_bookmark_bookmark_id_seq'::regclass),
    CONSTRAINT tailcar_admission_pkey PRIMARY KEY (destination, group_name, version, admitted_at)
) WITH (autovacuum_vacuum_scale_factor=0, autovacuum_vacuum_threshold=1000, autovacuum_vacuum_cost_delay=0);

CREATE INDEX tailcar_admission_by_time ON tailcar_admission USING btree (destination, admitted_at) WHERE jobs > 0;
