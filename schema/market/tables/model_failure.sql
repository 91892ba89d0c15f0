-- Written by `make prepare`. To change it, add a migration.

-- Why the last call of a language model was of no use, for the pages. Its next usable response removes the row. The row
-- (webhook) says the same of the webhook.
CREATE TABLE model_failure (
    model text COLLATE "C" NOT NULL,
    failed_at timestamp with time zone NOT NULL DEFAULT now(),
    failure text NOT NULL,
    CONSTRAINT model_failure_pkey PRIMARY KEY (model)
);
