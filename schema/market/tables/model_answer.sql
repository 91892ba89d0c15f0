-- Written by `make prepare`. Edit the comments here, but change the rest with a migration.

-- Each row is a request to a language model, with its response, so that the same request is not paid for twice. The row
-- is inserted before the call, and deleted if no response comes.
CREATE TABLE model_answer (
    -- A hash of the id of the model, the instructions and the text, which together identify the request.
    digest text COLLATE "C" NOT NULL,
    asked_at timestamp with time zone NOT NULL DEFAULT now(),
    -- The response as the model gave it, before any validation. It is empty if the response was cut off, and null while
    -- the call is in progress.
    answer text,
    CONSTRAINT model_answer_pkey PRIMARY KEY (digest),
    CONSTRAINT model_answer_digest_is_hex CHECK (octet_length(digest) = 64 AND digest !~ '[^0-9a-f]'::text)
);

CREATE INDEX model_answer_by_time ON model_answer USING btree (asked_at);
