-- Returns a job's state: scheduled, queued, running, retrying, succeeded, dead or cancelled. Returns null if there is no such
-- job.
CREATE FUNCTION tailcar_job_state(job_id text)
 RETURNS text
 LANGUAGE plpgsql
 SECURITY DEFINER
 SET search_path TO 'pg_catalog', 'tailcar_outbox', 'pg_temp'
AS $function$
begin
    -- tailcar_state compares enqueued_at with the start of the statement, so a job that this same statement has enqueued would
    -- seem scheduled. tailcar_due_at prevents that by comparing with the current time.
    return (select tailcar_state(status, tailcar_due_at(enqueued_at), dead_reason, dismissed_at) from job where job.job_id = $1);
end
$function$;

-- Returns the state of the job with this type and key.
CREATE FUNCTION tailcar_job_state(job_type text, key text)
 RETURNS text
 LANGUAGE sql
 STRICT
    return tailcar_job_state(tailcar_job_id(job_type, pg_catalog.json_build_object('key', key)));
