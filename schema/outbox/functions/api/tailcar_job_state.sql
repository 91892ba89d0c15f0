-- Returns a job's state: scheduled, waiting, queued, running, retrying, succeeded, dead or cancelled. Returns null if there is no
-- such job.
CREATE OR REPLACE FUNCTION tailcar_job_state(job_id text)
 RETURNS text
 LANGUAGE plpgsql
 SECURITY DEFINER
 SET enable_seqscan TO 'off'
 SET search_path TO 'pg_catalog', 'tailcar_outbox', 'pg_temp'
AS $function$
declare
    wanted constant text collate "C" := tailcar_full_id(job_id);
begin
    -- tailcar_state reports a job as scheduled if its enqueued_at is later than the start of the current statement. That would
    -- wrongly include a job that this same statement has enqueued. So enqueued_at goes through tailcar_due_at, which returns null
    -- for a time that has already come, and tailcar_state then reports the job as queued.
    return (select tailcar_state(status, tailcar_due_at(enqueued_at), dead_reason, dismissed_at)
              from tailcar_job_detail as job
             where job.job_id = wanted);
end
$function$;

-- Returns the state of the job with this type and key.
CREATE OR REPLACE FUNCTION tailcar_job_state(job_type text, key text)
 RETURNS text
 LANGUAGE sql
 STRICT
    return tailcar_job_state(tailcar_job_id(job_type, pg_catalog.json_build_object('key', key)));
