-- Returns an error message if no consumer could run a job with these values, and otherwise null. It has the rules for every writer,
-- except for the payload's size (see tailcar_payload_error). A table's checks would cost each statement far more, since PostgreSQL
-- plans them anew every time.
CREATE OR REPLACE FUNCTION tailcar_job_error(
    job_type text,
    payload jsonb,
    key text DEFAULT NULL::text,
    destination text DEFAULT NULL::text,
    max_attempts integer DEFAULT NULL::integer,
    max_age interval DEFAULT NULL::interval,
    group_name text DEFAULT NULL::text,
    job_id text DEFAULT NULL::text
)
 RETURNS text
 LANGUAGE sql
 IMMUTABLE PARALLEL SAFE
    return case
        when (job_type <> '') is not true then 'job_type is missing or empty'
        when jsonb_typeof(payload) is distinct from 'object' then 'payload is missing or not an object'
        -- An empty key usually comes from a missing value, and would make all such requests one job.
        when key = '' then 'key is empty: pass a key that identifies the work, or none'
        when destination = '' then 'destination is empty'
        when destination collate "C" like '%.fifo'
            then 'the destination ' || destination || ' is a FIFO queue, which carries only integration events'
        when max_attempts < 1 then 'max_attempts must be at least 1'
        -- A longer one could overflow a timestamp, and so fail the statement that claims other jobs too.
        when max_age <= '0' or max_age > '366000 days' then 'max_age must be greater than zero and at most 1000 years'
        when octet_length(job_id) not in (32, 64) or job_id collate "C" ~ '[^0-9a-f]'
            then 'job_id must be 32 or 64 hex digits in lower case'
        else tailcar_group_error(group_name)
    end;
