-- Written by `make prepare`. Edit the comments here, but change the rest with a migration.

-- Each row counts the news items that mention one symbol and were published in the hour that begins at bucket_start. An
-- item that was edited counts only once, with the version that news_item points to.
CREATE TABLE mention_bucket (
    symbol text COLLATE "C" NOT NULL,
    bucket_start timestamp with time zone NOT NULL,
    mentions integer NOT NULL,
    CONSTRAINT mention_bucket_pkey PRIMARY KEY (symbol, bucket_start),
    CONSTRAINT mention_bucket_mentions_not_negative CHECK (mentions >= 0)
);
