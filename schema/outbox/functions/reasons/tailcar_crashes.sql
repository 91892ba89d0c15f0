-- Counts how many attempts a job has made since the last one whose end was recorded. An attempt has no recorded end if its
-- process crashed, so this is the number of consecutive crashes. It also includes the current attempt, if the job is still
-- claimed. tailcar_keep_failure records in job_failure whether an attempt has ended.
CREATE OR REPLACE FUNCTION tailcar_crashes(id text, generation integer, attempts integer)
 RETURNS integer
 LANGUAGE plpgsql
 STABLE
 SET enable_seqscan TO 'off'
 SET search_path TO 'pg_catalog', 'tailcar_outbox', 'pg_temp'
AS $function$
begin
    return attempts - (select coalesce(max(attempt), 0)
                         from job_failure
                        where job_id = id collate "C" and redrive_generation = generation and has_ended);
end
$function$;
