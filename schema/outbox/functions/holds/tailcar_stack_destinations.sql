-- Returns the destinations that the relay of a stack serves. A relay starts each minute, so one that has not run for five minutes
-- is taken to be gone.
CREATE OR REPLACE FUNCTION tailcar_stack_destinations()
 RETURNS text[]
 LANGUAGE sql
 STABLE
 SET search_path TO 'pg_catalog', 'tailcar_outbox', 'pg_temp'
AS $function$
    select array(select destination from lane where relayed_at > now() - interval '5 min' order by destination)
$function$;
