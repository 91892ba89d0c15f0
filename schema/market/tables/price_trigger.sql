-- Written by `make prepare`. To change it, add a migration.

-- A price move worth explaining, computed only from the committed bars. If they no longer justify it, it is withdrawn,
-- never deleted.
CREATE TABLE price_trigger (
    dataset text COLLATE "C" NOT NULL,
    symbol text COLLATE "C" NOT NULL,
    rule text NOT NULL,
    direction text NOT NULL,
    window_start timestamp with time zone NOT NULL,
    session_date date NOT NULL,
    -- This number rises when the trigger is replaced, or returns after a withdrawal. Each explain job is for one
    -- revision.
    revision integer NOT NULL DEFAULT 1,
    reference_window timestamp with time zone NOT NULL,
    reference_close numeric NOT NULL,
    close numeric NOT NULL,
    move numeric NOT NULL,
    -- The window whose job wrote this revision; its explain job is tied to it.
    cause_window_start timestamp with time zone NOT NULL,
    cause_window_generation integer NOT NULL,
    withdrawn_at timestamp with time zone,
    created_at timestamp with time zone NOT NULL DEFAULT clock_timestamp(),
    -- The threshold that was crossed and what the market did, for the explain job.
    context jsonb,
    -- The revision for which the column context was written. Earlier releases leave both columns as they are, so
    -- context may be out of date.
    context_revision integer,
    -- How many integration events were published about the trigger.
    event_count integer NOT NULL DEFAULT 0,
    -- True if the last integration event about the trigger was an explanation, and false if it was a withdrawal or
    -- there was none.
    announced boolean NOT NULL DEFAULT false,
    -- How many notices were enqueued about the trigger.
    notice_count integer NOT NULL DEFAULT 0,
    -- What the last notice about the trigger reported: the move, its cause or its withdrawal. It is null if no notice
    -- was enqueued.
    notified text,
    -- How often a language model was asked to choose the cause of the move, and its last response. The value is kept
    -- across revisions, and is null before the first request.
    choice jsonb,
    -- Whether the move happened before the open or after the close, or null if it happened in the regular session. Bars
    -- of extended hours are stored under the name of the dataset followed by .extended.
    extended_hours text,
    CONSTRAINT price_trigger_pkey PRIMARY KEY (dataset, symbol, rule, direction, window_start),
    CONSTRAINT price_trigger_session_fkey FOREIGN KEY (dataset, session_date) REFERENCES trading_session(dataset, session_date),
    CONSTRAINT price_trigger_direction_is_known CHECK (direction = ANY (ARRAY['UP'::text, 'DOWN'::text])),
    CONSTRAINT price_trigger_direction_matches_move CHECK ((direction = 'UP'::text) = (move > 0::numeric)),
    CONSTRAINT price_trigger_extended_hours_are_known
        CHECK (extended_hours = ANY (ARRAY['BEFORE_OPEN'::text, 'AFTER_CLOSE'::text])) NOT VALID,
    CONSTRAINT price_trigger_notified_is_known
        CHECK (notified = ANY (ARRAY['MOVE'::text, 'CAUSE'::text, 'WITHDRAWAL'::text])) NOT VALID,
    CONSTRAINT price_trigger_prices_positive CHECK (reference_close > 0::numeric AND close > 0::numeric),
    CONSTRAINT price_trigger_reference_is_earlier CHECK (reference_window < window_start),
    CONSTRAINT price_trigger_revision_positive CHECK (revision >= 1),
    CONSTRAINT price_trigger_rule_is_known
        CHECK (rule = ANY (ARRAY['THIRTY_MINUTES'::text, 'SESSION_OPEN'::text, 'PREVIOUS_CLOSE'::text])) NOT VALID
);

CREATE INDEX price_trigger_in_session ON price_trigger USING btree (dataset, session_date, window_start)
    WHERE session_date IS NOT NULL;
