-- Validates and enqueues one job for the functions in api/ and for the Python library. The outcome is CREATED, KNOWN or CONFLICT,
-- and `difference` says what conflicts (see tailcar_difference). A conflict raises an error unless reports_conflict is true.
CREATE OR REPLACE FUNCTION tailcar_enqueue_one(
    job_type text,
    payload jsonb,
    key text,
    destination text,
    max_attempts integer,
    max_age interval,
    run_at timestamp with time zone,
    group_name text,
    reports_conflict boolean,
    OUT job_id text,
    OUT outcome text,
    OUT difference text
)
 RETURNS record
 LANGUAGE plpgsql
 SET search_path TO 'pg_catalog', 'tailcar_outbox', 'pg_temp'
AS $function$
declare
    error constant text := coalesce(tailcar_key_error(key), tailcar_group_error(group_name),
                                    tailcar_job_error(job_type, payload, destination, max_attempts, max_age));
begin
    if error is not null then
        raise invalid_parameter_value using message = error;
    end if;
    job_id := tailcar_id_of_key(job_type, key);
    outcome := tailcar_write_rows(job_id, job_type, destination, payload, max_attempts,
                                  make_interval(secs => ceil(extract(epoch from max_age))), key, run_at, null, null, group_name);
    if outcome in ('CREATED', 'KNOWN') then
        return;
    end if;
    difference := outcome;
    outcome := 'CONFLICT';
    if not reports_conflict then
        perform tailcar_enqueue_conflict(format('the %s job with the key %s', to_json(job_type), to_json(left(key, 200))), difference);
    end if;
end
$function$;
