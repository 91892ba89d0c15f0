-- Takes the column `death` of a failure job, and returns whether the job that died has been redriven since. It takes no lock, so
-- that job can still be redriven just after the check.
CREATE OR REPLACE FUNCTION tailcar_was_redriven(death jsonb)
 RETURNS boolean
 LANGUAGE plpgsql
 STABLE STRICT
 SET enable_seqscan TO 'off'
 SET search_path TO 'pg_catalog', 'tailcar_outbox', 'pg_temp'
AS $function$
begin
    return exists (select from job
                    where job_id = (tailcar_was_redriven.death ->> 'job_id') collate "C"
                      and redrive_generation > (tailcar_was_redriven.death ->> 'redrive_generation')::integer);
end
$function$;
