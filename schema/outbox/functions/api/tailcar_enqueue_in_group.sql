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
    written constant record := tailcar_outbox.tailcar_enqueue_one(
        job_type, payload, key, destination, max_attempts, max_age, run_at, group_name, reports_conflict => false);
begin
    job_id := written.job_id;
    outcome := written.outcome;
end
$function$;
