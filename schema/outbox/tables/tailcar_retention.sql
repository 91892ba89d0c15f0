-- Written by `make prepare`. To change it, add a migration.

-- How far the janitor has got. Its first run writes the row, so older jobs keep their events.
CREATE TABLE tailcar_retention (
    only_row boolean NOT NULL DEFAULT true,
    -- Jobs that succeeded later still have their events.
    trimmed_until timestamp with time zone NOT NULL DEFAULT now(),
    -- When a run last left nothing to do.
    caught_up_at timestamp with time zone NOT NULL DEFAULT now(),
    CONSTRAINT tailcar_retention_pkey PRIMARY KEY (only_row),
    CONSTRAINT tailcar_retention_has_one_row CHECK (only_row)
);
