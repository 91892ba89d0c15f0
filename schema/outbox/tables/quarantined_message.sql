-- Written by `make prepare`. Edit the comments here, but change the rest with a migration.

-- Each row is a copy of a message that reached a dead-letter queue and belongs to no known job. The message stays in
-- the queue, and the copy remains after SQS has dropped it. A message from another service's queue that cannot be
-- stored as a payload is kept here too, under the id of the dead job that stands for it.
CREATE TABLE quarantined_message (
    message_id text COLLATE "C" NOT NULL,
    -- The ARN of the queue from which the message was read, or the empty string if the SQS record named none.
    queue text NOT NULL,
    -- The message's body as it was received, or null if the SQS record had none.
    body text,
    -- The message's attributes as they were received. Those that SQS sets, such as SentTimestamp, are under "system",
    -- and the sender's are under "message".
    attributes json NOT NULL,
    -- How often SQS had delivered the message, from any queue, when it was first quarantined. It is null if the SQS
    -- record did not say.
    receive_count integer,
    -- Why the message was quarantined, as one word in capitals, such as NOT_A_MESSAGE or UNKNOWN_JOB.
    reason text NOT NULL,
    -- The reason in a sentence.
    detail text NOT NULL,
    first_seen_at timestamp with time zone NOT NULL DEFAULT now(),
    -- When the message was last received. SQS delivers it again every few hours for as long as it is in the dead-letter
    -- queue.
    last_seen_at timestamp with time zone NOT NULL DEFAULT now(),
    CONSTRAINT quarantined_message_pkey PRIMARY KEY (message_id),
    CONSTRAINT quarantined_message_id_not_empty CHECK (message_id <> ''::text),
    CONSTRAINT quarantined_message_reason_is_a_word CHECK (reason ~ '^[A-Z][A-Z0-9_]*$'::text),
    CONSTRAINT quarantined_message_receive_count_positive CHECK (receive_count >= 1),
    CONSTRAINT quarantined_message_seen_in_order CHECK (first_seen_at <= last_seen_at)
);
