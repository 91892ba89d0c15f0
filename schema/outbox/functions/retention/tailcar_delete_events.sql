-- This trigger deletes the events and failures of deleted jobs, all at once. A cascading foreign key would be slower, since it
-- would run a query for each job.
CREATE OR REPLACE FUNCTION tailcar_delete_events()
 RETURNS trigger
 LANGUAGE plpgsql
 SECURITY DEFINER
 SET enable_seqscan TO 'off'
 SET search_path TO 'pg_catalog', 'tailcar_outbox', 'pg_temp'
AS $function$
begin
    if tg_op = 'TRUNCATE' then
        delete from outbox_event where job_id is not null;
        delete from job_failure;
    else
        delete from outbox_event
         where event_id = any(array(select tailcar_event_id(job_type, job_id,
             generate_series(0, redrive_generation)) from deleted));
        delete from job_failure where job_id = any(array(select job_id from deleted));
    end if;
    return null;
end
$function$;
