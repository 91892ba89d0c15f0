-- Like tailcar_enqueue_job, but a request that differs from the job with its key is no error: the outcome is CONFLICT, and nothing
-- is written.
CREATE OR REPLACE FUNCTION tailcar_try_enqueue_job(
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
AS $function$
declare
    written constant record := tailcar_outbox.tailcar_enqueue_one(
        job_type, payload, key, destination, max_attempts, max_age, run_at, null, reports_conflict => true);
begin
    job_id := written.job_id;
    outcome := written.outcome;
end
$function$;
