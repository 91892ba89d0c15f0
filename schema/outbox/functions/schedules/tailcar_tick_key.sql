-- Returns the key of the job for one tick of a stored schedule. The libraries read a job's tick from the start of its key.
CREATE OR REPLACE FUNCTION tailcar_tick_key(tick timestamp with time zone, version bigint, key text)
 RETURNS text
 LANGUAGE sql
 STABLE PARALLEL SAFE
    return format('cron:%s#%s:%s', to_char(tick at time zone 'UTC', 'YYYY-MM-DD"T"HH24:MI:SS"Z"'), version, key);
