-- Validates the arguments of tailcar_set_schedule. Returns the name of the first invalid one with a message, or two nulls. The
-- libraries call it in the same statement, so that a user's typo does not abort the caller's transaction.
--
-- The key's limit keeps the keys of the schedule's jobs within the 256 characters that a job stores. The payload's limit is far
-- below a job's, since one statement may copy it for each tick of an hour.
CREATE OR REPLACE FUNCTION tailcar_schedule_error(
    job_type text,
    key text,
    cron text,
    zone text,
    payload jsonb,
    group_name text,
    OUT argument text,
    OUT message text
)
 RETURNS record
 LANGUAGE plpgsql
 STABLE PARALLEL SAFE
 SET search_path TO 'pg_catalog', 'tailcar_outbox', 'pg_temp'
AS $function$
begin
    select name, error into argument, message
      from (values
           ('job_type', case when (char_length(job_type) between 1 and 256) is not true
                             then 'a schedule''s job type must have 1 to 256 characters' end),
           ('key', case when (char_length(key) between 1 and 200) is not true then 'a schedule''s key must have 1 to 200 characters' end),
           ('cron', tailcar_cron_error(cron)),
           ('zone', case when (zone collate "C" = any(tailcar_zones())) is not true
                         then format('%s is not a valid time zone: use a name such as Europe/Berlin', to_json(coalesce(left(zone, 60), '')))
                    end),
           ('payload', case when jsonb_typeof(payload) is distinct from 'object' then 'the payload must be a JSON object'
                            when (octet_length(tailcar_payload_text(payload)) <= 65536) is not true
                            then 'a schedule''s payload cannot be longer than 64 KiB: store the data and refer to it' end),
           ('group_name', tailcar_group_error(group_name))) as checks (name, error)
     where error is not null
     limit 1;
end
$function$;
