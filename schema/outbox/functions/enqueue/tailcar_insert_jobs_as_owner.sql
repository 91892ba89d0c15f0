-- Calls tailcar_insert_jobs with the permissions of this function's owner, so that a writer can enqueue jobs without being allowed
-- to read any.
CREATE OR REPLACE FUNCTION tailcar_insert_jobs_as_owner(jobs json)
 RETURNS TABLE(job_id text, outcome text, difference text)
 LANGUAGE plpgsql
 SECURITY DEFINER
 SET search_path TO 'pg_catalog', 'tailcar_outbox', 'pg_temp'
AS $function$
begin
    return query select * from tailcar_insert_jobs(jobs);
end
$function$;
