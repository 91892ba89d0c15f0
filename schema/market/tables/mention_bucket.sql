-- Written by `make prepare`. To change it, add a migration.

-- The number of items that mention a symbol, by hour of publication. Only an item's newest extracted revision counts.
CREATE TABLE mention_bucket (
    symbol text COLLATE "C" NOT NULL,
    bucket_start timestamp with time zone NOT NULL,
    mentions integer NOT NULL,
    CONSTRAINT mention_bucket_pkey PRIMARY KEY (symbol, bucket_start),
    CONSTRAINT mention_bucket_mentions_not_negative CHECK (mentions >= 0)
);
