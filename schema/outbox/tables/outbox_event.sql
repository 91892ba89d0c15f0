-- Written by `make prepare`. Edit the comments here, but change the rest with a migration.

-- Each row is a message to deliver. Most tell a consumer to run a job, and are written in the same transaction as that
-- job. The others are integration events, which tailcar_publish writes for other services. The relay sends an event to
-- SQS, or a worker takes it directly from here. docs/decisions/0001-outbox-shape.md gives the reasons for the design of
-- this table.
CREATE TABLE outbox_event (
    -- The id of a job's event consists of the job's type, id and redrive generation, so the primary key allows only one
    -- event for each generation. An integration event has a random id.
    event_id text COLLATE "C" NOT NULL,
    -- The job that the message tells a consumer to run. An integration event has no job unless it becomes DEAD. It then
    -- gets one with the same id, so that people can redrive or dismiss it. This column has no foreign key and no index,
    -- because they would slow down enqueuing. Instead, tailcar_event_ids computes the ids of a job's events, and a
    -- trigger deletes them with the job.
    job_id text COLLATE "C",
    event_type text NOT NULL,
    destination text COLLATE "C" NOT NULL,
    redrive_generation integer NOT NULL,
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
    -- The relay does not send the event before this time, and no worker takes it. A worker that takes the event moves
    -- this time forward, to hide it from other workers.
    next_attempt_at timestamp with time zone NOT NULL DEFAULT now(),
    -- This number gives the order in which events were inserted. Transactions can commit in a different order, so a
    -- reader that only continued after the highest number it had seen would miss events. An integration event with an
    -- ordering key gets a new number at its commit (see tailcar_number_event).
    sequence bigint NOT NULL GENERATED ALWAYS AS IDENTITY,
    -- This number rises whenever the event is queued to be sent again, is parked, or is taken by a worker. A relay or
    -- worker may mark the event as PUBLISHED only if the number is still the one that it read. So a slow sender cannot
    -- undo a newer request to send the event.
    send_round integer NOT NULL DEFAULT 0,
    dead_reason text,
    last_error text,
    created_at timestamp with time zone NOT NULL DEFAULT now(),
    published_at timestamp with time zone,
    -- How often the event's message has reached the dead-letter queue, or null if it never has. Each time doubles the
    -- wait before the event is sent again, up to a cap.
    return_count integer,
    CONSTRAINT outbox_event_pkey PRIMARY KEY (event_id)
) WITH (fillfactor=45, autovacuum_vacuum_scale_factor=0, autovacuum_vacuum_threshold=1000, autovacuum_vacuum_cost_delay=0);

CREATE INDEX outbox_event_dead ON outbox_event USING btree (destination) WHERE dead_reason IS NOT NULL;

CREATE UNIQUE INDEX outbox_event_external_id ON outbox_event USING btree (destination, external_id) WHERE external_id IS NOT NULL;

CREATE INDEX outbox_event_for_others ON outbox_event USING btree (sequence) WHERE event_type = 'tailcar-event'::text;

CREATE INDEX outbox_event_new ON outbox_event USING btree (destination, next_attempt_at, sequence) WHERE status = 'NEW'::text;

CREATE INDEX outbox_event_ordered ON outbox_event USING btree (destination, COALESCE(ordering_key, event_id), sequence)
    WHERE status = 'NEW'::text AND destination ~~ '%.fifo'::text;

CREATE INDEX outbox_event_retirable ON outbox_event USING btree (published_at) WHERE published_at IS NOT NULL AND job_id IS NULL;
