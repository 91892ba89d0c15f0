-- Returns whether a job's lease may have run out only because a lock on the job's row kept its worker from renewing it. Another
-- worker calls this before it takes the job over, and leaves the job alone if the result is true.
--
-- If that lock has been released, this function also moves the end of the lease to now. Workers take a job over only some time
-- after its lease has ended, so that wait starts again, and the job's worker has time to renew if it is still alive.
CREATE OR REPLACE FUNCTION tailcar_was_locked(id text)
 RETURNS boolean
 LANGUAGE plpgsql
 SET enable_seqscan TO 'off'
 SET search_path TO 'pg_catalog', 'tailcar_outbox', 'pg_temp'
AS $function$
begin
    -- A transaction that locks a row leaves its id in the row's system column xmax, where the id stays after the transaction has
    -- ended. If xmax equals xmin, the lock was that of the transaction that wrote this version of the row, and does not count.
    perform from job where job_id = id collate "C" and lease_until <= now() and xmax <> 0 and xmax <> xmin;
    if not found then
        return false;
    end if;
    update job
       set lease_until = now()
     where ctid = (select ctid from job where job_id = id collate "C" and lease_until <= now() for no key update skip locked);
    return true;
end
$function$;
