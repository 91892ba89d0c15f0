-- Returns the ids of a job's events in all generations, from 0 up to the given one.
CREATE OR REPLACE FUNCTION tailcar_event_ids(job_type text, job_id text, redrive_generation integer)
 RETURNS text[]
 LANGUAGE sql
 IMMUTABLE PARALLEL SAFE
    return array(select tailcar_event_id(job_type, job_id, generation) from generate_series(0, redrive_generation) as generation);
