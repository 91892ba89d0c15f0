-- Returns the attempts of a job whose type is not declared. As in the libraries, they outlast an outage of a day, with waits that
-- double from 2 seconds up to an hour.
CREATE OR REPLACE FUNCTION tailcar_default_attempts()
 RETURNS integer
 LANGUAGE sql
 IMMUTABLE PARALLEL SAFE
    return 59;
