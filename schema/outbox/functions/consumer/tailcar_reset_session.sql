-- Removes what a handler may have left in its session, and then applies the settings in `kept`, an object of names and values.
--
-- It is `discard all` without its `deallocate`, which would remove the statements that the driver has prepared. It is a function
-- because RDS Proxy pins a connection that sends these statements itself. Call it in a transaction that commits.
CREATE OR REPLACE FUNCTION tailcar_reset_session(kept json)
 RETURNS void
 LANGUAGE plpgsql
AS $function$
begin
    reset all;
    reset session authorization;
    reset role;
    execute 'close all';
    unlisten *;
    discard temp;
    discard sequences;
    perform pg_catalog.pg_advisory_unlock_all();
    perform pg_catalog.set_config(key, value, false) from pg_catalog.json_each_text(kept);
end
$function$;
