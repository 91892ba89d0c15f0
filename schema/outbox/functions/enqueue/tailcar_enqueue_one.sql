-- Enqueues one job for the functions in api/ and for the Python library. The outcome is CREATED, KNOWN or CONFLICT,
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
    unset_fields jsonb DEFAULT NULL::jsonb,
    OUT job_id text,
    OUT outcome text,
    OUT difference text
)
 RETURNS record
 LANGUAGE plpgsql
AS $function$
begin
    if not tailcar_outbox.tailcar_payload_is_small(payload) then
        perform tailcar_outbox.tailcar_reject_job(tailcar_outbox.tailcar_payload_error(payload));
    end if;
    if max_age > '0' then
        max_age := pg_catalog.make_interval(secs => least(pg_catalog.ceil(extract(epoch from max_age)), 1e12));
    end if;
    job_id := tailcar_outbox.tailcar_id_of_key(job_type, key);
    outcome := tailcar_outbox.tailcar_write_job(job_id, job_type, destination, payload, max_attempts, max_age, key, run_at, null, null,
                                                group_name, unset_fields);
    if outcome in ('CREATED', 'KNOWN') then
        return;
    end if;
    difference := outcome;
    outcome := 'CONFLICT';
    if not reports_conflict then
        perform tailcar_outbox.tailcar_enqueue_conflict(
            pg_catalog.format('the %s job with the key %s', pg_catalog.to_json(job_type), pg_catalog.to_json(pg_catalog.left(key, 200))),
            difference);
    end if;
end
$function$;
