-- Decides how long workers keep finished jobs. It is the longest retention that a live worker states. If none states one, the
-- stored retention stays, or else it is 35 days.
--
-- Removing jobs cannot be undone, so a longer retention applies immediately, and a shorter one only after it has been the longest
-- for an hour. A worker that visits, or one that starts while the others restart, therefore removes nothing of theirs.
-- `caller_since` is since when the calling host has reached the database. After an outage it gives the others time to come back.
CREATE OR REPLACE FUNCTION tailcar_settle_retention(caller_since timestamp with time zone)
 RETURNS void
 LANGUAGE plpgsql
 SET search_path TO 'pg_catalog', 'tailcar_outbox', 'pg_temp'
AS $function$
declare
    stored  tailcar_retention;
    longest tailcar_host;
begin
    select * into stored from tailcar_retention;
    select * into longest from tailcar_host where retention > '0' order by retention desc, seen_at desc limit 1;
    if longest.retention < stored.retention
       and (stored.shorter_since <= now() - interval '1 hour' and caller_since <= now() - interval '5 min') is not true
    then
        update tailcar_retention set shorter_since = now() where shorter_since is null;
    else
        perform tailcar_record_retention(coalesce(longest.retention, stored.retention, interval '35 days'), longest.name);
    end if;
end
$function$;
