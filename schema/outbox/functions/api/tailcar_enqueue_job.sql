-- Enqueues one job in the caller's transaction. The outcome is CREATED, or KNOWN if the request repeats an existing job of this
-- type and key. If it differs from that job (see tailcar_difference), the function raises an error instead. A job without a key is
-- always new.
CREATE OR REPLACE FUNCTION tailcar_enqueue_job(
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
        job_type, payload, key, destination, max_attempts, max_age, run_at, null, reports_conflict => false);
begin
    job_id := written.job_id;
    outcome := written.outcome;
end
$function$;
