-- Returns the id of a job's message in the given generation. The type tailcar-event is a special case: an integration event that
-- dies gets a job of that type, so that it can be redriven, and that job has the same id as the event.
CREATE OR REPLACE FUNCTION tailcar_event_id(job_type text, job_id text, redrive_generation integer)
 RETURNS text
 LANGUAGE sql
 IMMUTABLE PARALLEL SAFE
AS $function$
    select case job_type when 'tailcar-event' then job_id else job_type || ':' || job_id || ':' || redrive_generation::text end
$function$;
