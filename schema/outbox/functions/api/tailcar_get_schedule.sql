-- Returns the schedule with this type and key, or no row. next_tick is null until a host has seen the schedule's last change.
-- last_state is the state of the last tick's job, or null once the janitor has removed that.
CREATE OR REPLACE FUNCTION tailcar_get_schedule(job_type text, key text)
 RETURNS TABLE(cron text, zone text, payload jsonb, group_name text, next_tick timestamp with time zone,
               last_tick timestamp with time zone, last_job_id text, last_state text, error text, unset_fields jsonb)
 LANGUAGE sql
 SECURITY DEFINER
 SET enable_seqscan TO 'off'
 SET search_path TO 'pg_catalog', 'tailcar_outbox', 'pg_temp'
AS $function$
    select cron, zone, payload, group_name, next_tick, last_tick, last_job_id, tailcar_job_state(last_job_id), error, unset_fields
      from tailcar_schedule_detail
     where (job_type, key) = ($1 collate "C", $2 collate "C")
$function$;
