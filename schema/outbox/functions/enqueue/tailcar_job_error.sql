-- Returns an error message if an argument of tailcar_enqueue_job is invalid, and otherwise null.
CREATE OR REPLACE FUNCTION tailcar_job_error(job_type text, payload jsonb, destination text, max_attempts integer, max_age interval)
 RETURNS text
 LANGUAGE sql
 STABLE PARALLEL SAFE
    return case
        when coalesce(job_type, '') = '' then 'job_type is missing, empty or not text'
        when destination = '' then 'destination is missing, empty or not text'
        when jsonb_typeof(payload) is distinct from 'object' then 'payload is missing or not an object'
        when max_attempts not between 1 and 999999999 then 'max_attempts is not a whole number between 1 and 999999999'
        when ceil(extract(epoch from max_age)) not between 1 and 999999999
        then 'max_age in seconds is not a whole number between 1 and 999999999'
        when not tailcar_payload_is_small(payload) then tailcar_payload_error(payload)
    end;
