-- Written by `make prepare`. Edit the comments here, but change the rest with a migration.

-- Each row is one passage of a news item's text (see news_revision): its title, or a few sentences. Passages are
-- searched for symbols and events, and are kept short so that an event is matched with a symbol near it.
CREATE TABLE news_segment (
    item_id text NOT NULL,
    revision text NOT NULL,
    segment_index integer NOT NULL,
    body text NOT NULL,
    CONSTRAINT news_segment_pkey PRIMARY KEY (item_id, revision, segment_index),
    CONSTRAINT news_segment_revision_fkey FOREIGN KEY (item_id, revision) REFERENCES news_revision(item_id, revision),
    CONSTRAINT news_segment_index_not_negative CHECK (segment_index >= 0)
);
