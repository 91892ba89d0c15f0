-- Cancels a job in the caller's transaction. A dead job can be cancelled too, and a running job loses its claim. The
-- outcome is CANCELLED, FINISHED if there was nothing to cancel, or UNKNOWN if there is no such job. `was` is the state
-- that the job was in. A parent that is waiting is cancelled with its parts.
CREATE OR REPLACE FUNCTION tailcar_cancel_job(job_id text, OUT outcome text, OUT was text)
 RETURNS record
 LANGUAGE plpgsql
 SECURITY DEFINER
 SET enable_seqscan TO 'off'
 SET search_path TO 'pg_catalog', 'tailcar_outbox', 'pg_temp'
AS $function$
begin
    select * into outcome, was from tailcar_cancel(tailcar_full_id(job_id), by_service => true);
end
$function$;

-- Cancels the job with this type and key.
CREATE OR REPLACE FUNCTION tailcar_cancel_job(job_type text, key text, OUT outcome text, OUT was text)
 RETURNS record
 LANGUAGE sql
    return tailcar_cancel_job(tailcar_job_id(job_type, pg_catalog.json_build_object('key', key)));
