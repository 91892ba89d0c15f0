-- Written by `make prepare`. To change it, add a migration.

-- The newest extracted revision of each item; only it counts in the statistics.
CREATE TABLE news_item (
    item_id text NOT NULL,
    revision text NOT NULL,
    -- That of the revision, so that a late extraction of an older text never replaces a newer one.
    sequence bigint NOT NULL,
    title text NOT NULL,
    link text,
    published_at timestamp with time zone NOT NULL,
    extracted_at timestamp with time zone NOT NULL DEFAULT clock_timestamp(),
    CONSTRAINT news_item_pkey PRIMARY KEY (item_id),
    CONSTRAINT news_item_revision_fkey FOREIGN KEY (item_id, revision) REFERENCES news_revision(item_id, revision)
);
