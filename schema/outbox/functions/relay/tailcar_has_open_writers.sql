-- Returns whether an open transaction may have written a job or an event. A relay that runs only on demand calls this before it
-- exits, because it cannot see such rows until they are committed.
--
-- If the result is false, the relay then checks for work in a separate statement. That check misses no transaction that was just
-- committing, because PostgreSQL makes a transaction's rows visible before it releases the locks that this function looks for.
CREATE OR REPLACE FUNCTION tailcar_has_open_writers()
 RETURNS boolean
 LANGUAGE plpgsql
 SECURITY DEFINER
 SET search_path TO 'pg_catalog', 'tailcar_outbox', 'pg_temp'
AS $function$
begin
    -- The table lock alone proves no write, since a statement that changes no row takes it too. So the transaction must also have
    -- an id, which such a statement does not give it.
    return exists (
        select
          from pg_locks
         group by virtualtransaction
        having bool_or(locktype = 'transactionid')
           and bool_or(mode = 'RowExclusiveLock'
                       and relation in ('outbox'::regclass, 'job_death'::regclass, 'integration_event'::regclass)
                       and database = (select oid from pg_database where datname = current_database())));
end
$function$;
