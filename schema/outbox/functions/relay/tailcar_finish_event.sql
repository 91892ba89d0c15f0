-- An integration event normally has no job. If the event dies, tailcar_bury gives it one, so that an operator can redrive it like
-- any dead job. Once the redriven event has been sent, this function marks that job as SUCCEEDED. It is a trigger so that the relay
-- needs no permission on jobs.
CREATE OR REPLACE FUNCTION tailcar_finish_event()
 RETURNS trigger
 LANGUAGE plpgsql
 SECURITY DEFINER
 SET enable_seqscan TO 'off'
 SET search_path TO 'pg_catalog', 'tailcar_outbox', 'pg_temp'
AS $function$
begin
    update job
       set status = 'SUCCEEDED', attempt_count = 1, finished_at = now()
     where job_id = new.job_id and status not in ('SUCCEEDED', 'DEAD');
    return null;
end
$function$;
