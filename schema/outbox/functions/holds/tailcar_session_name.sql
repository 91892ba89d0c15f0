-- Names the caller for the audit log, if it is of a release that does not name itself.
CREATE OR REPLACE FUNCTION tailcar_session_name()
 RETURNS text
 LANGUAGE sql
 STABLE
AS $function$
    select concat('the database user ', session_user, ' at ' || pg_catalog.host(pg_catalog.inet_client_addr()))
$function$;
