-- Written by `make prepare`. Edit the comments here, but change the rest with a migration.

-- Each row is a window: one past minute of a dataset, for a pipeline that collects data by the minute, as the market
-- does. Other pipelines leave the table empty. A correction of the data raises the generation of the window, which
-- makes the jobs of its older generations stale.
CREATE TABLE collection_window (
    dataset text COLLATE "C" NOT NULL,
    window_start timestamp with time zone NOT NULL,
    generation integer NOT NULL DEFAULT 1,
    -- The trading day the window belongs to, in the dataset's time zone.
    session_date date NOT NULL,
    -- The SHA-256 of the price bars of the window, after parsing. It does not depend on how the source formatted them,
    -- so collecting the same bars again is no correction.
    content_digest text NOT NULL,
    bar_count integer NOT NULL,
    -- The S3 object that holds the raw input from which the window's current generation was parsed. It is null if the
    -- minute has no data.
    artifact_key text COLLATE "C",
    -- This column exists only for the foreign key to artifact. It is REFERENCED whenever artifact_key is set, so no
    -- writer can point a window at an object that is still being written (PENDING) or is being deleted (RECLAIMED).
    artifact_state text COLLATE "C"
        GENERATED ALWAYS AS (CASE WHEN artifact_key IS NOT NULL THEN 'REFERENCED'::text ELSE NULL::text END) STORED,
    -- True if a backfill stored the window. A backfill loads history, and enqueues no jobs for it.
    backfilled boolean NOT NULL DEFAULT false,
    -- When the first generation was committed.
    collected_at timestamp with time zone NOT NULL DEFAULT clock_timestamp(),
    corrected_at timestamp with time zone,
    CONSTRAINT collection_window_pkey PRIMARY KEY (dataset, window_start),
    CONSTRAINT collection_window_artifact_fkey FOREIGN KEY (artifact_key, artifact_state) REFERENCES artifact(key, state),
    CONSTRAINT collection_window_bar_count_not_negative CHECK (bar_count >= 0),
    CONSTRAINT collection_window_bars_have_artifact CHECK ((bar_count > 0) = (artifact_key IS NOT NULL)),
    CONSTRAINT collection_window_corrected_after_first CHECK ((generation > 1) = (corrected_at IS NOT NULL)),
    CONSTRAINT collection_window_digest_is_hex CHECK (octet_length(content_digest) = 64 AND content_digest !~ '[^0-9a-f]'::text),
    CONSTRAINT collection_window_generation_positive CHECK (generation >= 1),
    CONSTRAINT collection_window_on_the_minute CHECK (date_trunc('minute'::text, window_start, 'UTC'::text) = window_start),
    CONSTRAINT collection_window_start_is_readable
        CHECK (window_start >= '1677-09-22 00:00:00+00'::timestamp with time zone
        AND window_start <= '2262-04-11 00:00:00+00'::timestamp with time zone)
);

CREATE INDEX collection_window_by_artifact ON collection_window USING btree (artifact_key) WHERE artifact_key IS NOT NULL;

CREATE INDEX collection_window_by_session ON collection_window USING btree (dataset, session_date, window_start);
