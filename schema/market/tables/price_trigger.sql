-- Written by `make prepare`. Edit the comments here, but change the rest with a migration.

-- Each row is a price trigger: a move of a stock, or of the whole market, that is large enough to need an explanation.
-- It has nothing to do with database triggers. Price triggers are computed only from the committed rows of price_bar.
-- If corrected prices no longer show the move, the row is not deleted, but is withdrawn by setting withdrawn_at.
CREATE TABLE price_trigger (
    dataset text COLLATE "C" NOT NULL,
    symbol text COLLATE "C" NOT NULL,
    rule text NOT NULL,
    direction text NOT NULL,
    window_start timestamp with time zone NOT NULL,
    session_date date NOT NULL,
    -- This number rises when a correction changes the prices of the move, or brings the move back after it was
    -- withdrawn. A job that explains the move names one revision, so that it cannot store an explanation of outdated
    -- prices.
    revision integer NOT NULL DEFAULT 1,
    reference_window timestamp with time zone NOT NULL,
    reference_close numeric NOT NULL,
    close numeric NOT NULL,
    move numeric NOT NULL,
    -- This column and cause_window_generation name the minute of prices (see collection_window) whose job wrote the
    -- current revision of this row. That can be another minute than the move's own, for example after a correction.
    -- Both values go into the id of the first job that explains the revision.
    cause_window_start timestamp with time zone NOT NULL,
    cause_window_generation integer NOT NULL,
    withdrawn_at timestamp with time zone,
    created_at timestamp with time zone NOT NULL DEFAULT clock_timestamp(),
    -- Further facts for the job that explains the move, such as the threshold that the move crossed, and how the other
    -- symbols moved in the same time. When they change, the explanation is revised.
    context jsonb,
    -- The value that revision had when the column context was written. Earlier releases raise revision without updating
    -- context, so context is ignored unless the two numbers are equal.
    context_revision integer,
    -- How many integration events have been published about this price move. Each event carries the new count as its
    -- sequence, so that a receiver can tell which is the newest.
    event_count integer NOT NULL DEFAULT 0,
    -- True if the last integration event about this price move was an explanation, and false if it was a withdrawal or
    -- there was none. A withdrawal is published only if this is true, since other services have nothing to take back
    -- otherwise.
    announced boolean NOT NULL DEFAULT false,
    -- How many notices have been enqueued about this price move. A notice is a message to people, for example through a
    -- webhook. The count numbers the notices, so that they are sent in order.
    notice_count integer NOT NULL DEFAULT 0,
    -- What the last notice (a message to people) about this price move reported: the MOVE itself, its CAUSE or its
    -- WITHDRAWAL. This keeps people from being told the same thing twice. It is null if no notice was enqueued.
    notified text,
    -- A language model can be asked to choose the cause of the move from news headlines. This records how often and
    -- when it was asked, so that the calls can be limited, and its last response. The value is kept when revision
    -- rises, and is null before the first request.
    choice jsonb,
    -- BEFORE_OPEN or AFTER_CLOSE if the move happened outside the exchange's regular trading hours, and otherwise null.
    -- The prices of those hours are stored in price_bar as a separate dataset, whose name is that of this one followed
    -- by ".extended".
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
