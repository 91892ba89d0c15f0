-- Returns the process id of the session whose open transaction has locked a job. It misses a lock that is shared, or was taken
-- within a savepoint.
CREATE OR REPLACE FUNCTION tailcar_locked_by(id text)
 RETURNS integer
 LANGUAGE plpgsql
 STABLE
 SET enable_seqscan TO 'off'
 SET search_path TO 'pg_catalog', 'tailcar_outbox', 'pg_temp'
AS $function$
declare
    -- A transaction that locks or changes a row leaves its id in xmax.
    locker constant xid := (select xmax from outbox where job_id = id collate "C" and xmax <> 0 and xmax <> xmin);
begin
    return (select pid from pg_stat_activity where locker is not null and backend_xid = locker limit 1);
end
$function$;
