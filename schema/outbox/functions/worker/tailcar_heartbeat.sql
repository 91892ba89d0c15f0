-- Updates a worker's row, or inserts it if it is missing. Returns 'written', or 'locked' if a lock was in the way.
CREATE OR REPLACE FUNCTION tailcar_heartbeat(
    id uuid,
    host text,
    pid bigint,
    version text,
    service_version text,
    destinations jsonb,
    is_beside_stack boolean,
    lease interval,
    running integer,
    job_ids text[],
    suspect_id text,
    suspect_wait interval,
    uptime interval,
    has_stopped boolean,
    state text,
    health text,
    full_destinations text[]
)
 RETURNS text
 LANGUAGE plpgsql
 SET lock_timeout TO '50ms'
 SET search_path TO 'pg_catalog', 'tailcar_outbox', 'pg_temp'
AS $function$
begin
    insert into tailcar_worker (worker_id, host, pid, version, service_version, destinations, is_beside_stack, lease, running,
                                job_ids, suspect_id, suspect_until, started_at, seen_at, has_stopped, state, health,
                                full_destinations)
    values (id, host, pid, version, service_version, destinations, is_beside_stack, lease, running,
            job_ids, suspect_id, now() + suspect_wait, now() - uptime, now(), has_stopped, state, health, full_destinations)
        on conflict (worker_id) do update
       set (running, job_ids, suspect_id, suspect_until, seen_at, has_stopped, state, health, full_destinations)
               = (excluded.running, excluded.job_ids, excluded.suspect_id, excluded.suspect_until, excluded.seen_at,
                  excluded.has_stopped, excluded.state, excluded.health, excluded.full_destinations);
    -- A worker takes a committed heartbeat as proof that the database accepts writes. So the heartbeat waits for the disk, and
    -- stalls whenever a claim would.
    perform tailcar_flush_commit();
    return 'written';
exception when lock_not_available then
    return 'locked';
end
$function$;
