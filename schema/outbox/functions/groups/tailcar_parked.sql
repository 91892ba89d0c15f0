-- Returns the time, far in the future, that a parked job and its event have as their next_attempt_at.
CREATE OR REPLACE FUNCTION tailcar_parked()
 RETURNS timestamp with time zone
 LANGUAGE sql
 IMMUTABLE PARALLEL SAFE
    return timestamptz '9999-09-09 09:09:09Z';
