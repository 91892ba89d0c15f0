-- Sets tailcar.ran_on, so that the failures which this transaction records say where their attempt ran. A consumer in Lambda uses
-- this function because RDS Proxy pins the session of a client that calls set_config, but does not notice such a call inside a
-- function.
CREATE OR REPLACE FUNCTION tailcar_name_host(host text)
 RETURNS void
 LANGUAGE plpgsql
AS $function$
begin
    perform pg_catalog.set_config('tailcar.ran_on', host, true);
end
$function$;
