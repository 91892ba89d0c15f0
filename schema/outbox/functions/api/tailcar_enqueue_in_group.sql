-- Enqueues one job as tailcar_enqueue_job does, and puts it into the given group.
CREATE OR REPLACE FUNCTION tailcar_enqueue_in_group(
    group_name text,
    job_type text,
    payload jsonb DEFAULT '{}'::jsonb,
    key text DEFAULT NULL::text,
    destination text DEFAULT NULL::text,
    max_attempts integer DEFAULT NULL::integer,
    max_age interval DEFAULT NULL::interval,
    run_at timestamp with time zone DEFAULT NULL::timestamp with time zone,
    OUT job_id text,
    OUT outcome text
)
 RETURNS record
 LANGUAGE plpgsql
 SECURITY DEFINER
 SET search_path TO 'pg_catalog', 'tailcar_outbox', 'pg_temp'
AS $function$
declare
    error constant text := coalesce(tailcar_group_error(group_name),
                                    tailcar_job_error(job_type, payload, destination, max_attempts, max_age));
begin
    if error is not null then
        raise invalid_parameter_value using message = error;
    end if;
    job_id := tailcar_id_of_key(job_type, key);
    outcome := tailcar_write_rows(job_id, job_type, destination, payload, max_attempts,
                                  make_interval(secs => ceil(extract(epoch from max_age))), key, run_at, null, null, group_name);
    if outcome = 'CONFLICT' then
        perform tailcar_enqueue_conflict(job_type, key);
    end if;
end
$function$;
