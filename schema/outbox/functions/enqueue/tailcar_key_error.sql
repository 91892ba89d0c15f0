-- Returns an error message if a job's key is invalid, and otherwise null. An empty key usually comes from a missing value, and
-- would make all such requests one job.
CREATE OR REPLACE FUNCTION tailcar_key_error(key text)
 RETURNS text
 LANGUAGE sql
 IMMUTABLE PARALLEL SAFE
    return case when key = '' then 'key is empty: pass a key that identifies the work, or none' end;
