-- Returns the one of tailcar_open_transactions that has locked a job, or nulls. It misses a lock that is shared, or was taken within
-- a savepoint.
CREATE OR REPLACE FUNCTION tailcar_locked_by(id text, OUT process integer, OUT prepared_as text, OUT since timestamp with time zone)
 RETURNS record
 LANGUAGE plpgsql
 STABLE
 SET enable_seqscan TO 'off'
 SET search_path TO 'pg_catalog', 'tailcar_outbox', 'pg_temp'
AS $function$
declare
    -- A transaction that locks or changes a row leaves its id in xmax.
    locker constant xid := (select xmax from outbox where job_id = id collate "C" and xmax <> 0 and xmax <> xmin);
begin
    select its.process, its.prepared_as, its.since into process, prepared_as, since
      from tailcar_open_transactions() as its
     where locker is not null and its.id = locker;
end
$function$;
