-- Returns the time of the counter to which a rate adds a job that is admitted at `moment`. The time is rounded up to a fiftieth
-- of the rate's period, so that even a large rate needs only about fifty counters.
CREATE OR REPLACE FUNCTION tailcar_counted_at(period interval, moment timestamp with time zone)
 RETURNS timestamp with time zone
 LANGUAGE sql
 STABLE PARALLEL SAFE
    return date_bin(period / 50, moment, 'epoch') + period / 50;
