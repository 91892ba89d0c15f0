-- Cancels a parent's unfinished and dead parts in the caller's transaction, so that the parent runs next. Returns their number, or
-- null if no such job is waiting for parts.
CREATE OR REPLACE FUNCTION tailcar_cancel_parts(job_id text)
 RETURNS bigint
 LANGUAGE plpgsql
 SECURITY DEFINER
 SET enable_seqscan TO 'off'
 SET search_path TO 'pg_catalog', 'tailcar_outbox', 'pg_temp'
AS $function$
declare
    id constant text collate "C" := tailcar_full_id(job_id);
begin
    -- The second lock waits for those who are adding parts, and the first keeps others from joining them.
    perform from job where job.job_id = id for no key update;
    perform from job_waiting where job_waiting.job_id = id for update;
    return case when found then tailcar_cancel_open_parts(array[id], with_parent => false) end;
end
$function$;

-- Cancels the parts of the job with this type and key.
CREATE OR REPLACE FUNCTION tailcar_cancel_parts(job_type text, key text)
 RETURNS bigint
 LANGUAGE sql
    return tailcar_cancel_parts(tailcar_job_id(job_type, pg_catalog.json_build_object('key', key)));
