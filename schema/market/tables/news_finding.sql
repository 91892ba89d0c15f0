-- Written by `make prepare`. Edit the comments here, but change the rest with a migration.

-- Each row records what one passage of a news item (see news_segment) says about one symbol. That is either an event,
-- such as earnings or a lawsuit, or a mere mention.
CREATE TABLE news_finding (
    item_id text NOT NULL,
    revision text NOT NULL,
    segment_index integer NOT NULL,
    finding_index integer NOT NULL,
    symbol text COLLATE "C" NOT NULL,
    event_kind text NOT NULL,
    confidence numeric NOT NULL,
    -- The words that the finding is based on.
    matched text NOT NULL,
    -- What made this finding: "rules" for the built-in matching of names and keywords, or else the id of a language
    -- model. It is null if an earlier release wrote the row.
    read_by text,
    CONSTRAINT news_finding_pkey PRIMARY KEY (item_id, revision, segment_index, finding_index),
    CONSTRAINT news_finding_segment_fkey FOREIGN KEY (item_id, revision, segment_index)
        REFERENCES news_segment(item_id, revision, segment_index),
    CONSTRAINT news_finding_confidence_in_range CHECK (confidence >= 0::numeric AND confidence <= 1::numeric),
    CONSTRAINT news_finding_index_not_negative CHECK (finding_index >= 0)
);

CREATE INDEX news_finding_by_symbol ON news_finding USING btree (symbol, item_id, revision);
