-- Written by `make prepare`. To change it, add a migration.

-- The last scheduled fetch of a source of bars or news.
CREATE TABLE source_status (
    dataset text COLLATE "C" NOT NULL,
    source text COLLATE "C" NOT NULL,
    asked_at timestamp with time zone NOT NULL,
    -- The time of its newest bar or item; without any, since when one is expected.
    newest_at timestamp with time zone NOT NULL,
    -- Why the fetch failed, wholly or in part.
    failure text,
    -- For news: the request with which the next fetch begins. It is counted through several rounds of all symbols,
    -- which reach back differently far.
    next_batch integer NOT NULL,
    -- Why news may be missing even without a failure. The pages show it, and no alarm fires.
    warning text,
    CONSTRAINT source_status_pkey PRIMARY KEY (dataset, source)
);
