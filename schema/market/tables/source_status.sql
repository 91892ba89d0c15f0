-- Written by `make prepare`. To change it, add a migration.

-- Each row describes the last scheduled fetch from one source of bars or news.
CREATE TABLE source_status (
    dataset text COLLATE "C" NOT NULL,
    source text COLLATE "C" NOT NULL,
    asked_at timestamp with time zone NOT NULL,
    -- The time of the newest bar or news item from this source. If it has delivered none yet, this is the time from
    -- which one was expected.
    newest_at timestamp with time zone NOT NULL,
    -- Why the fetch failed, wholly or in part.
    failure text,
    -- A news source that takes its symbols in batches may reach a limit before all are requested. This counter says
    -- with which batch the next fetch begins. It runs on through several passes over all symbols, since some passes
    -- look further back than others.
    next_batch integer NOT NULL,
    -- Why news may be missing even without a failure. The pages show it, and no alarm fires.
    warning text,
    CONSTRAINT source_status_pkey PRIMARY KEY (dataset, source)
);
