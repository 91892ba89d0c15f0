-- Calls tailcar_insert_jobs directly if the caller may insert into job, and otherwise through tailcar_insert_jobs_as_owner. If the
-- caller may do neither, it raises an error that names the missing grant.
CREATE OR REPLACE FUNCTION tailcar_write_jobs(jobs json)
 RETURNS TABLE(job_id text, outcome text, difference text)
 LANGUAGE plpgsql
 SET search_path TO 'pg_catalog', 'tailcar_outbox', 'pg_temp'
AS $function$
begin
    if has_any_column_privilege('job'::regclass, 'insert') then
        return query select * from tailcar_insert_jobs(jobs);
    elsif has_function_privilege('tailcar_insert_jobs_as_owner'::regproc, 'execute') then
        return query select * from tailcar_insert_jobs_as_owner(jobs);
    else
        perform tailcar_refuse_writer();
    end if;
end
$function$;
