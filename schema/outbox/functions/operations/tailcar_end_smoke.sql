-- Cleans up after tailcar_start_smoke: it deletes the run's artifact row and its finished jobs. Returns how many jobs are left.
CREATE OR REPLACE FUNCTION tailcar_end_smoke(run text, job_ids text[])
 RETURNS bigint
 LANGUAGE plpgsql
 SECURITY DEFINER
 SET search_path TO 'pg_catalog', 'tailcar_outbox', 'pg_temp'
AS $function$
begin
    delete from artifact where key = 'artifacts/' || run and owner = 'smoke';
    delete from job
     where job_id = any(job_ids) and job_type = 'tailcar-smoke'
       and not exists (select from outbox where outbox.job_id = job.job_id);
    return (select count(*) from job where job_id = any(job_ids));
end
$function$;
