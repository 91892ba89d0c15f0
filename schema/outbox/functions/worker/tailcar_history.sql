-- Returns what a worker has to know before it claims a job that is not new, or nulls if the job has ended or has another generation.
--
-- was_locked says that the job's lease may have run out only because a lock on its row kept its worker from renewing it. If that
-- lock has been released, the end of the lease moves to now. Workers take a job over only some time after its lease has ended, so
-- that wait starts again, and the job's worker has time to renew if it is still alive.
CREATE OR REPLACE FUNCTION tailcar_history(
    id text,
    generation integer,
    OUT type_name text,
    OUT lease_left interval,
    OUT was_locked boolean,
    OUT attempts_left integer,
    OUT large_bytes integer,
    OUT crashes integer
)
 RETURNS record
 LANGUAGE plpgsql
 SET enable_seqscan TO 'off'
 SET search_path TO 'pg_catalog', 'tailcar_outbox', 'pg_temp'
AS $function$
begin
    -- A transaction that locks a row leaves its id in the row's system column xmax, where the id stays after the transaction has
    -- ended. If xmax equals xmin, the lock was that of the transaction that wrote this version of the row, and does not count.
    select job_type, lease_until - now(), lease_until <= now() and xmax <> 0 and xmax <> xmin, max_attempts - attempt_count,
           payload_bytes, tailcar_crashes(id, generation, attempt_count)
      into type_name, lease_left, was_locked, attempts_left, large_bytes, crashes
      from outbox
     where job_id = id collate "C" and redrive_generation = generation;
    if was_locked then
        update outbox
           set lease_until = now()
         where ctid = (select ctid from outbox where job_id = id collate "C" and lease_until <= now() for no key update skip locked);
    end if;
end
$function$;
