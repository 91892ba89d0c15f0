-- Written by `make prepare`. Edit the comments here, but change the rest with a migration.

-- Each row is one version of the text of a news item, as it was collected. The same transaction enqueues the job that
-- splits the text into passages (news_segment) and searches them for symbols and events (news_finding).
CREATE TABLE news_revision (
    -- The id of the news item. It does not depend on the feed, so an item that appears in two feeds is stored once.
    item_id text NOT NULL,
    -- The id of this version of the item. For the first version it is a hash of the text. After an edit it is a hash of
    -- the text's hash and the previous revision, so that a text which is changed back still gets a new revision.
    revision text NOT NULL,
    dataset text COLLATE "C" NOT NULL,
    feed text NOT NULL,
    title text NOT NULL,
    link text,
    -- The time of publication that the feed gives, or the time of collection if it gives none.
    published_at timestamp with time zone NOT NULL,
    -- The S3 object that contains the text, starting at artifact_offset. Each run of the collector writes all its new
    -- texts into one object.
    artifact_key text COLLATE "C" NOT NULL,
    artifact_offset bigint NOT NULL,
    artifact_length bigint NOT NULL,
    artifact_state text COLLATE "C" GENERATED ALWAYS AS ('REFERENCED'::text) STORED,
    sequence bigint NOT NULL GENERATED ALWAYS AS IDENTITY,
    collected_at timestamp with time zone NOT NULL DEFAULT clock_timestamp(),
    -- The IAM user or role that submitted the item through POST /v1/news. Other senders may not revise the item. It is
    -- null if the collector fetched the item from a feed, or if an earlier release wrote the row.
    sender text,
    -- The ticker symbols with which the news provider tagged the item. The array is empty if it sent none, or if an
    -- earlier release wrote the row.
    tags text[] NOT NULL DEFAULT '{}'::text[],
    -- A hash of the item's link and its guid, which is the id that the feed gives it. Different items can share a link,
    -- such as a company's page, and this value tells such an item from an edit of this one. It is null if the item
    -- lacks a link, a guid or a date, if the guid only repeats the link, or if an earlier release wrote the row.
    own_id text,
    -- False if the feed gives only a date, or none. published_at then only sorts the item, which is never named as a
    -- cause.
    has_time boolean NOT NULL DEFAULT true,
    CONSTRAINT news_revision_pkey PRIMARY KEY (item_id, revision),
    CONSTRAINT news_revision_artifact_fkey FOREIGN KEY (artifact_key, artifact_state)
        REFERENCES tailcar_outbox.artifact(key, state),
    CONSTRAINT news_revision_artifact_part_in_range CHECK (artifact_offset >= 0 AND artifact_length > 0),
    CONSTRAINT news_revision_is_hex CHECK (octet_length(revision) = 64 AND revision !~ '[^0-9a-f]'::text),
    CONSTRAINT news_revision_item_is_hex CHECK (octet_length(item_id) = 64 AND item_id !~ '[^0-9a-f]'::text)
);

CREATE INDEX news_revision_by_artifact ON news_revision USING btree (artifact_key);

CREATE INDEX news_revision_by_publication ON news_revision USING btree (published_at);

CREATE INDEX news_revision_by_text ON news_revision USING btree (revision);
