-- Written by `make prepare`. To change it, add a migration.

-- What a language model was asked, so that nobody pays twice. Removed if the model did not answer.
CREATE TABLE model_answer (
    -- Of the model, its instructions and the text.
    digest text COLLATE "C" NOT NULL,
    asked_at timestamp with time zone NOT NULL DEFAULT now(),
    -- As the model gave it, unchecked; empty if it was cut off; null while it is asked.
    answer text,
    CONSTRAINT model_answer_pkey PRIMARY KEY (digest),
    CONSTRAINT model_answer_digest_is_hex CHECK (octet_length(digest) = 64 AND digest !~ '[^0-9a-f]'::text)
);

CREATE INDEX model_answer_by_time ON model_answer USING btree (asked_at);
