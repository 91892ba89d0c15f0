-- Written by `make prepare`. Edit the comments here, but change the rest with a migration.

-- Each row stands for one object in the S3 bucket. The row is committed before the object is written, so that the
-- sweeper can find every object that a crashed writer leaves behind. A row leaves the state PENDING only once.
CREATE TABLE artifact (
    key text COLLATE "C" NOT NULL,
    -- PENDING means that the object is being written. REFERENCED means that a committed row needs the object, so it is
    -- kept. RECLAIMED means that no row referred to it in time. The sweeper then deletes the object, deletes it again a
    -- day later in case an upload finished late, and finally deletes this row.
    state text COLLATE "C" NOT NULL DEFAULT 'PENDING'::text,
    -- A label that tells people what kind of data the object holds, such as window or news.
    owner text NOT NULL,
    sha256 text,
    size_bytes bigint,
    created_at timestamp with time zone NOT NULL DEFAULT clock_timestamp(),
    -- When the sweeper will next delete the object.
    delete_at timestamp with time zone,
    -- When the sweeper first deleted the object from S3, or null if it has not yet. The row stays after that, because
    -- the sweeper deletes the object a second time in case an upload finished late.
    deleted_at timestamp with time zone,
    CONSTRAINT artifact_pkey PRIMARY KEY (key),
    CONSTRAINT artifact_key_and_state UNIQUE (key, state),
    CONSTRAINT artifact_deleted_was_reclaimed CHECK (deleted_at IS NULL OR state = 'RECLAIMED'::text),
    CONSTRAINT artifact_key_fits_s3 CHECK (octet_length(key) >= 1 AND octet_length(key) <= 1024),
    CONSTRAINT artifact_reclaimed_is_deleted CHECK ((state = 'RECLAIMED'::text) = (delete_at IS NOT NULL)),
    CONSTRAINT artifact_referenced_is_measured CHECK (state <> 'REFERENCED'::text OR sha256 IS NOT NULL AND size_bytes IS NOT NULL),
    CONSTRAINT artifact_sha256_is_hex CHECK (octet_length(sha256) = 64 AND sha256 !~ '[^0-9a-f]'::text),
    CONSTRAINT artifact_size_not_negative CHECK (size_bytes >= 0),
    CONSTRAINT artifact_state_is_known CHECK (state = ANY (ARRAY['PENDING'::text, 'REFERENCED'::text, 'RECLAIMED'::text]))
);

CREATE INDEX artifact_pending ON artifact USING btree (created_at) WHERE state = 'PENDING'::text;

CREATE INDEX artifact_to_delete ON artifact USING btree (delete_at) WHERE state = 'RECLAIMED'::text;
