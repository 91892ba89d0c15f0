-- Written by `make prepare`. To change it, add a migration.

-- Each row points to the newest revision of a news item that has been extracted. Only that revision counts in the
-- statistics.
CREATE TABLE news_item (
    item_id text NOT NULL,
    revision text NOT NULL,
    -- A copy of news_revision.sequence, which orders revisions by their arrival. It keeps a late extraction of an older
    -- text from replacing a newer one.
    sequence bigint NOT NULL,
    title text NOT NULL,
    link text,
    published_at timestamp with time zone NOT NULL,
    extracted_at timestamp with time zone NOT NULL DEFAULT clock_timestamp(),
    CONSTRAINT news_item_pkey PRIMARY KEY (item_id),
    CONSTRAINT news_item_revision_fkey FOREIGN KEY (item_id, revision) REFERENCES news_revision(item_id, revision)
);
