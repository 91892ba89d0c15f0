-- Adds parts to a parent that is still waiting, in the caller's transaction, and returns a row for each, in order. The outcome is
-- CREATED, KNOWN, or CONFLICT for a part with ignore_conflict.
CREATE OR REPLACE FUNCTION tailcar_add_parts(parent_id text, parts json)
 RETURNS TABLE(job_id text, outcome text)
 LANGUAGE plpgsql
 SECURITY DEFINER
 SET search_path TO 'pg_catalog', 'tailcar_outbox', 'pg_temp'
AS $function$
begin
    perform tailcar_reject_job(case when parent_id is null then 'parent_id is missing' else tailcar_jobs_error(parts, 'parts', 1) end);
    return query select part.job_id, part.outcome from tailcar_insert_parts(tailcar_full_id(parent_id), parts) as part;
end
$function$;

-- The same with jsonb. tailcar_enqueue_parent says why the first argument is varchar.
CREATE OR REPLACE FUNCTION tailcar_add_parts(parent_id character varying, parts jsonb)
 RETURNS TABLE(job_id text, outcome text)
 LANGUAGE sql
AS $function$
    select * from tailcar_outbox.tailcar_add_parts(parent_id::text, parts::json)
$function$;
