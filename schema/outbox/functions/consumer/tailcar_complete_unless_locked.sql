-- Calls tailcar_complete, but fails after 50 ms if another transaction has locked one of the jobs, for example to
-- cancel it. That transaction may itself be waiting for a row that the handler has locked. Waiting longer would then be
-- a deadlock, which PostgreSQL might resolve by aborting the other transaction.
CREATE OR REPLACE FUNCTION tailcar_complete_unless_locked(
    job_ids text[],
    holders uuid[],
    attempts integer[],
    generations integer[],
    runs_ms bigint[]
)
 RETURNS uuid[]
 LANGUAGE plpgsql
 SET lock_timeout TO '50ms'
 SET search_path TO 'pg_catalog', 'tailcar_outbox', 'pg_temp'
AS $function$
begin
    return tailcar_complete(job_ids, holders, attempts, generations, runs_ms);
end
$function$;
