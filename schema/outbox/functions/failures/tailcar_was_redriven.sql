-- Returns whether the job whose death a failure job reports has been redriven since. It takes no lock, so that job can still be
-- redriven just after the check.
CREATE OR REPLACE FUNCTION tailcar_was_redriven(failure_job_id text)
 RETURNS boolean
 LANGUAGE plpgsql
 STABLE
AS $function$
declare
    reported constant jsonb := (select death from job where job_id = failure_job_id collate "C");
begin
    return exists (select from tailcar_job_detail
                    where job_id = (reported ->> 'job_id') collate "C" and redrive_generation > (reported ->> 'redrive_generation')::integer);
end
$function$;
