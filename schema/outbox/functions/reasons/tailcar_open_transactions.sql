-- Returns the open transactions that may have locked rows: those of sessions, and prepared ones, which have no process. `since` is
-- null if the caller may not see when another role's transaction began.
CREATE OR REPLACE FUNCTION tailcar_open_transactions()
 RETURNS TABLE(id xid, process integer, prepared_as text, since timestamp with time zone)
 LANGUAGE sql
 STABLE
AS $function$
    select backend_xid, pid, null, xact_start from pg_catalog.pg_stat_activity where backend_xid is not null and datname = current_database()
    union all
    select transaction, null, gid, prepared from pg_catalog.pg_prepared_xacts where database = current_database()
$function$;
