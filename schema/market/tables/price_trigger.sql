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
    -- Rises when the trigger is replaced or comes back; an explain job belongs to one revision.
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
    -- The revision that context belongs to. Earlier releases write neither.
    context_revision integer,
    -- How many integration events were published about the trigger.
    event_count integer NOT NULL DEFAULT 0,
    -- The last of these events was an explanation, not a withdrawal.
    announced boolean NOT NULL DEFAULT false,
    -- How many notices were enqueued about the trigger.
    notice_count integer NOT NULL DEFAULT 0,
    -- What the last of them told; null if there was none.
    notified text,
    -- How often a model was asked for the cause, and its last answer. It outlasts revisions; null before the first
    -- question.
    choice jsonb,
    -- Null for a move in the session. The bars of other moves are stored under the dataset's name with the ending
    -- .extended.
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
