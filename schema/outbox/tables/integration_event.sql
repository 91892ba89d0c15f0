-- Written by `make prepare`. Edit the comments here, but change the rest with a migration.

-- Each row is a message for another service, which tailcar_publish has written in the publisher's transaction. The
-- relay sends it to SQS.
CREATE TABLE integration_event (
    -- A random id.
    event_id text COLLATE "C" NOT NULL,
    -- This is null unless the event has died. It then gets a job with the same id, so that people can redrive or
    -- dismiss it.
    job_id text COLLATE "C",
    destination text COLLATE "C" NOT NULL,
    -- The message exactly as it is sent.
    body text NOT NULL,
    attributes jsonb,
    ordering_key text COLLATE "C",
    -- The id that the caller of tailcar_publish gave the event, if any. Publishing the same id to the same destination
    -- again writes no second event.
    external_id text COLLATE "C",
    trace_header text,
    -- NEW until it is sent, then PUBLISHED; DEAD if it can never be sent.
    status text NOT NULL DEFAULT 'NEW'::text,
    -- How often sending the event has failed. The count starts again at 0 when the event is queued to be sent again.
    attempt_count integer NOT NULL DEFAULT 0,
    -- The relay does not send the event before this time.
    next_attempt_at timestamp with time zone NOT NULL DEFAULT now(),
    -- This number gives the order in which events were inserted. One with an ordering key gets a new number at its
    -- commit (see tailcar_number_event).
    sequence bigint NOT NULL GENERATED ALWAYS AS IDENTITY,
    -- This number rises whenever the event is queued to be sent again. A relay may mark the event as PUBLISHED only if
    -- the number is still the one that it read.
    send_round integer NOT NULL DEFAULT 0,
    dead_reason text,
    last_error text,
    created_at timestamp with time zone NOT NULL DEFAULT now(),
    published_at timestamp with time zone,
    CONSTRAINT integration_event_pkey PRIMARY KEY (event_id)
) WITH (fillfactor=45, autovacuum_vacuum_scale_factor=0, autovacuum_vacuum_threshold=1000, autovacuum_vacuum_cost_delay=0);

CREATE INDEX integration_event_by_sequence ON integration_event USING btree (sequence);

CREATE INDEX integration_event_dead ON integration_event USING btree (destination) WHERE dead_reason IS NOT NULL;

CREATE UNIQUE INDEX integration_event_external_id ON integration_event USING btree (destination, external_id)
    WHERE external_id IS NOT NULL;

CREATE INDEX integration_event_new ON integration_event USING btree (destination, next_attempt_at, sequence)
    WHERE status = 'NEW'::text;

CREATE INDEX integration_event_ordered ON integration_event USING btree (destination, COALESCE(ordering_key, event_id), sequence)
    WHERE status = 'NEW'::text AND destination ~~ '%.fifo'::text;

CREATE INDEX integration_event_retirable ON integration_event USING btree (published_at) WHERE published_at IS NOT NULL
    AND job_id IS NULL;
