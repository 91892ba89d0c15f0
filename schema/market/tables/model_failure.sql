-- Written by `make prepare`. Edit the comments here, but change the rest with a migration.

-- Each row says why the last call of a language model gave no usable response, so that the market's web pages can show
-- it. The next usable response deletes the row. A failed call of the webhook that tells people of price moves is stored
-- here too, with "(webhook)" in the column model.
CREATE TABLE model_failure (
    model text COLLATE "C" NOT NULL,
    failed_at timestamp with time zone NOT NULL DEFAULT now(),
    failure text NOT NULL,
    CONSTRAINT model_failure_pkey PRIMARY KEY (model)
);
