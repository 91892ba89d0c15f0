-- Returns the id of a job's event in the given generation. A job of the type tailcar-event stands for an integration
-- event that has died, and has the same id as that event.
CREATE FUNCTION tailcar_event_id(job_type text, job_id text, redrive_generation integer)
 RETURNS text
 LANGUAGE sql
 IMMUTABLE PARALLEL SAFE
AS $function$
    select case job_type when 'tailcar-event' then job_id else job_type || ':' || job_id || ':' || redrive_generation::text end
$function$;
