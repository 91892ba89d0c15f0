-- Written by `make prepare`. Edit the comments here, but change the rest with a migration.

-- Each row is a version of a schedule that a service has set at run time. Writers change the definition, from cron to
-- group_name. Hosts evaluate it, and record their progress with tailcar_advance_schedules. The schedules that code
-- declares are in tailcar_schedule.
CREATE TABLE tailcar_stored_schedule (
    job_type text COLLATE "C" NOT NULL,
    key text COLLATE "C" NOT NULL,
    -- This is infinity for the current version. A version that was replaced or removed while it still owed a tick gets
    -- a row with the time of that commit, which is deleted once the tick has its job.
    ends_at timestamp with time zone NOT NULL DEFAULT 'infinity'::timestamp with time zone,
    -- It is part of the keys of the version's jobs, since a job that an edit has cancelled keeps its key. It is taken
    -- from the clock, so that a schedule which is removed and set again gets a new one.
    version bigint NOT NULL,
    cron text NOT NULL,
    zone text NOT NULL,
    payload jsonb NOT NULL,
    unset_fields jsonb,
    group_name text COLLATE "C",
    changed_at timestamp with time zone NOT NULL,
    -- The ticks up to this time have been enqueued or skipped. It begins at the version's commit.
    enqueued_until timestamp with time zone,
    -- The first tick after enqueued_until, or null until a host has evaluated this version.
    next_tick timestamp with time zone,
    -- When a host has to look at the row: at its commit, at next_tick, or to retry after an error. Hosts do so a little
    -- in advance. It is null only inside the transaction that writes the version.
    due_at timestamp with time zone,
    -- The ticks that were enqueued in advance, and the last one before them. recent_job_ids has the job of each.
    recent_ticks timestamp with time zone[] NOT NULL DEFAULT '{}'::timestamp with time zone[],
    recent_job_ids text[] NOT NULL DEFAULT '{}'::text[],
    -- The last tick that got no job because it was too old. skipped_at is when that was noticed.
    skipped_tick timestamp with time zone,
    skipped_at timestamp with time zone,
    -- Why the schedule's ticks cannot be enqueued, and in failed_at since when.
    error text,
    failed_at timestamp with time zone,
    -- enqueued_until plus this many seconds is the wall-clock time that the ticks have reached. A host with other time
    -- zone rules goes on from there. It counts only while next_tick is set, and is null if 0.2 has set that.
    utc_offset bigint,
    -- The release of the time zone database with which next_tick was computed, such as 2026f, or empty if unknown.
    zone_rules text COLLATE "C" NOT NULL DEFAULT ''::text,
    CONSTRAINT tailcar_stored_schedule_pkey PRIMARY KEY (job_type, key, ends_at)
) WITH (autovacuum_vacuum_threshold=1000, autovacuum_vacuum_scale_factor=0.1, autovacuum_vacuum_cost_delay=0);

-- It finds the rows that were advanced while the database's clock was far ahead. The condition is always true, and
-- keeps a compare-and-set of enqueued_until from using this index.
CREATE INDEX tailcar_stored_schedule_by_progress ON tailcar_stored_schedule USING btree (enqueued_until)
    WHERE enqueued_until > '-infinity'::timestamp with time zone;

-- It finds the rows that a host with newer time zone rules has to evaluate again.
CREATE INDEX tailcar_stored_schedule_by_rules ON tailcar_stored_schedule USING btree (zone_rules) WHERE zone <> 'UTC'::text
    AND failed_at IS NULL;

CREATE INDEX tailcar_stored_schedule_due ON tailcar_stored_schedule USING btree (due_at) WHERE due_at IS NOT NULL;

CREATE INDEX tailcar_stored_schedule_failing ON tailcar_stored_schedule USING btree (failed_at) WHERE failed_at IS NOT NULL;

CREATE INDEX tailcar_stored_schedule_skipping ON tailcar_stored_schedule USING btree (skipped_at) WHERE skipped_at IS NOT NULL;
