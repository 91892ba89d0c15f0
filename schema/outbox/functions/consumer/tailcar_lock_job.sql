-- Takes the locks that completing a job needs, and keeps trying unless that risks a deadlock.
--
-- tailcar_finish normally fails after waiting 50 ms for a lock, and the job is retried. A job with a single attempt cannot be
-- retried and would die, so for such a job tailcar_finish calls this function first. A longer timeout would not be enough: a
-- worker locks the job's row to renew its lease, and if that commit stalls, the row can stay locked for any length of time.
CREATE OR REPLACE FUNCTION tailcar_lock_job(id text, token uuid)
 RETURNS void
 LANGUAGE plpgsql
 SET enable_seqscan TO 'off'
 SET lock_timeout TO '50ms'
 SET search_path TO 'pg_catalog', 'tailcar_outbox', 'pg_temp'
AS $function$
begin
    loop
        begin
            lock table outbox, job_success in row exclusive mode;
            perform from outbox where job_id = id collate "C" and claimed_by = token for update;
            return;
        exception when lock_not_available then
            -- Give up if our transaction blocks another one that has changed or locked some job. That other transaction may hold
            -- the lock that we want. Waiting longer would then be a deadlock, and PostgreSQL would abort the other transaction.
            if exists (select from pg_locks
                        where relation = 'outbox'::regclass and granted and mode <> 'AccessShareLock'
                          and pg_backend_pid() = any(pg_blocking_pids(pid))) then
                raise;
            end if;
        end;
    end loop;
end
$function$;
