-- Written by `make prepare`. Edit the comments here, but change the rest with a migration.

-- A news item gets a new row in news_revision each time its text is edited, and a job then searches that text for
-- symbols and events. Each row here points to the newest revision of one item that such a job has processed. Only that
-- revision counts in mention_bucket.
CREATE TABLE news_item (
    item_id text NOT NULL,
    revision text NOT NULL,
    -- A copy of news_revision.sequence, which orders revisions by their arrival. Jobs can finish in any order, so a job
    -- compares this number to avoid replacing a newer revision with an older one.
    sequence bigint NOT NULL,
    title text NOT NULL,
    link text,
    published_at timestamp with time zone NOT NULL,
    extracted_at timestamp with time zone NOT NULL DEFAULT clock_timestamp(),
    CONSTRAINT news_item_pkey PRIMARY KEY (item_id),
    CONSTRAINT news_item_revision_fkey FOREIGN KEY (item_id, revision) REFERENCES news_revision(item_id, revision)
);
