-- Written by `make prepare`. Edit the comments here, but change the rest with a migration.

-- Each row describes the last scheduled fetch from one source of bars or news.
CREATE TABLE source_status (
    dataset text COLLATE "C" NOT NULL,
    source text COLLATE "C" NOT NULL,
    asked_at timestamp with time zone NOT NULL,
    -- The time of the newest bar or news item from this source. If it has delivered none yet, this is the time from
    -- which one was expected.
    newest_at timestamp with time zone NOT NULL,
    -- Why the last fetch failed, wholly or in part, or null if it succeeded.
    failure text,
    -- Some news sources are asked about a batch of symbols at a time, and a limit can end a fetch before all batches
    -- were requested. This counter says with which batch the next fetch begins. It does not start again at 0 after each
    -- pass over the symbols, because it also tells which pass this is: some passes look further back, to find items
    -- that were listed late.
    next_batch integer NOT NULL,
    -- Why news may be missing although the fetch did not fail, for example because the source had more pages than could
    -- be requested. The market's web pages show this text, and it fires no alarm.
    warning text,
    CONSTRAINT source_status_pkey PRIMARY KEY (dataset, source)
);
