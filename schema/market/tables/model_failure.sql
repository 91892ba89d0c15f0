-- Written by `make prepare`. To change it, add a migration.

-- Each row says why the last call of a language model gave no usable response, so that the pages can show it. The next
-- usable response deletes the row. Failures of the webhook are stored here too, under the name (webhook).
CREATE TABLE model_failure (
    model text COLLATE "C" NOT NULL,
    failed_at timestamp with time zone NOT NULL DEFAULT now(),
    failure text NOT NULL,
    CONSTRAINT model_failure_pkey PRIMARY KEY (model)
);
