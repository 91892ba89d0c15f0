-- Written by `make prepare`. To change it, add a migration.

-- Like tailcar_enqueue_job, but a known key with another payload or destination is no error: the outcome is CONFLICT,
-- and nothing is written.
CREATE FUNCTION tailcar_try_enqueue_job(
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
 SET search_path TO 'pg_catalog', 'tailcar_outbox', 'pg_temp'
AS $function$
declare
    seconds constant numeric := ceil(extract(epoch from max_age));
    error   constant text := case
        when coalesce(job_type, '') = '' then 'job_type is missing, empty or not text'
        when destination = '' then 'destination is missing, empty or not text'
        when jsonb_typeof(payload) is distinct from 'object' then 'payload is missing or not an object'
        when tailcar_payload_is_too_long(payload) then 'payload is longer than 64 KiB; store the data and refer to them'
        when max_attempts not between 1 and 999999999 then 'max_attempts is not a whole number between 1 and 999999999'
        when seconds not between 1 and 999999999 then 'max_age in seconds is not a whole number between 1 and 999999999'
    end;
begin
    if error is not null then
        raise invalid_parameter_value using message = error;
    end if;
    -- With a key, what tailcar_job_id gives for an identity of this one field; a test compares them.
    job_id := case when key is null then tailcar_random_id()
                   else encode(sha256(convert_to(
                            pg_catalog.format('{"job_type":%s,"key":%s}', pg_catalog.to_json(job_type), pg_catalog.to_json(key)),
                            'UTF8')), 'hex')
              end;
    outcome := tailcar_write_job(job_id, job_type, destination, payload, max_attempts,
                                 make_interval(secs => seconds::double precision), key, run_at, null, null);
end
$function$;
