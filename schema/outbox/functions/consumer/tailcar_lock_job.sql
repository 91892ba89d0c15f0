-- Takes the locks that completing a job needs, and keeps trying unless that risks a deadlock. tailcar_finish calls this
-- for a job with a single attempt, which would die of a lock timeout. A longer timeout would not be enough, since a
-- worker that renews the job's lease keeps the row locked for as long as its commit stalls.
CREATE FUNCTION tailcar_lock_job(id text, token uuid)
 RETURNS void
 LANGUAGE plpgsql
 SET enable_seqscan TO 'off'
 SET lock_timeout TO '50ms'
 SET search_path TO 'pg_catalog', 'tailcar_outbox', 'pg_temp'
AS $function$
begin
    loop
        begin
            lock table job in row exclusive mode;
            lock table lane in access share mode;
            perform from job where job_id = id collate "C" and claimed_by = token for no key update;
            return;
        exception when lock_not_available then
            -- Give up if our transaction blocks another one that has changed or locked some job. That other transaction may hold
            -- the lock that we want. Waiting longer would then be a deadlock, and PostgreSQL would abort the other transaction.
            if exists (select from pg_locks
                        where relation = 'job'::regclass and granted and mode <> 'AccessShareLock'
                          and pg_backend_pid() = any(pg_blocking_pids(pid))) then
                raise;
            end if;
        end;
    end loop;
end
$function$;
