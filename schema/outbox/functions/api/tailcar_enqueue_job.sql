-- Written by `make prepare`. To change it, add a migration.

-- Enqueues one job in the caller's transaction. The outcome is CREATED, or KNOWN if a job of this type and key exists.
-- A job without a key is always new.
CREATE FUNCTION tailcar_enqueue_job(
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
    tried constant record := tailcar_try_enqueue_job(job_type, payload, key, destination, max_attempts, max_age, run_at);
begin
    job_id := tried.job_id;
    outcome := tried.outcome;
    if outcome = 'CONFLICT' then
        raise unique_violation using message = pg_catalog.format(
            'a %s job with the key %s already exists with another payload or destination',
            pg_catalog.to_json(job_type), pg_catalog.to_json(left(key, 200)));
    end if;
end
$function$;
