-- Written by `make prepare`. Edit the comments here, but change the rest with a migration.

-- Each row says what may have caused one large price move, which is a row in price_trigger. The explanation is deleted
-- when corrected prices change that move, or show that there was none.
CREATE TABLE explanation (
    dataset text COLLATE "C" NOT NULL,
    symbol text COLLATE "C" NOT NULL,
    rule text NOT NULL,
    direction text NOT NULL,
    window_start timestamp with time zone NOT NULL,
    trigger_revision integer NOT NULL,
    verdict text NOT NULL,
    -- The explanation as people read it. It cites the evidence for the cause, or says that no cause was found.
    body text NOT NULL,
    evidence jsonb NOT NULL,
    written_at timestamp with time zone NOT NULL DEFAULT clock_timestamp(),
    CONSTRAINT explanation_pkey PRIMARY KEY (dataset, symbol, rule, direction, window_start),
    CONSTRAINT explanation_trigger_fkey FOREIGN KEY (dataset, symbol, rule, direction, window_start)
        REFERENCES price_trigger(dataset, symbol, rule, direction, window_start),
    CONSTRAINT explanation_verdict_is_known CHECK (verdict = ANY (ARRAY['NEWS'::text, 'MARKET_MOVE'::text, 'NO_CAUSE_FOUND'::text]))
);
