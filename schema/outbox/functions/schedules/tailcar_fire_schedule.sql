-- For the test kits: enqueues the job for one tick of a stored schedule, due at once, and advances the schedule to that tick.
-- Returns the job's id, or null if there is no such schedule. The optional arguments stand in for a job type that no host has
-- declared.
CREATE OR REPLACE FUNCTION tailcar_fire_schedule(
    job_type text,
    key text,
    tick timestamp with time zone,
    destination text DEFAULT NULL::text,
    max_attempts integer DEFAULT NULL::integer,
    max_age interval DEFAULT NULL::interval
)
 RETURNS text
 LANGUAGE plpgsql
 SET search_path TO 'pg_catalog', 'tailcar_outbox', 'pg_temp'
AS $function$
#variable_conflict use_column
declare
    fired   tailcar_stored_schedule;
    job_key text;
    id      text;
begin
    update tailcar_stored_schedule
       set enqueued_until = tick, next_tick = null
     where (job_type, key, ends_at) = ($1 collate "C", $2 collate "C", 'infinity')
    returning * into fired;
    if found then
        job_key := tailcar_tick_key(tick, fired.version, fired.key);
        id := tailcar_id_of_key(fired.job_type, job_key);
        perform tailcar_write_job(id, fired.job_type, destination, fired.payload, max_attempts, max_age, job_key, null, null, null,
                                  fired.group_name, fired.unset_fields);
    end if;
    return id;
end
$function$;
