-- A *host* is a process that declares a pipeline's job types, limits and schedules: a worker, a local run, or the
-- reconciler of a stack. Its declarations for one destination are a *hold*, which is a row in tailcar_hold. Hosts can
-- disagree, for example during a deploy, so each calls this function regularly to settle whose declarations apply.
--
-- The function records or renews the host's holds for the time `lasting`. It then deletes those of dead hosts, and
-- applies the remaining ones with tailcar_apply_holds. A host that is shutting down passes an empty `declared`.
-- `worker_retention` is the retention that a worker states, zero if it states none, and null for any other host. Each
-- element of `declared` may also have the host's name, as `host_name`.
--
-- Returns the destinations that a relay serves, how long ago a relay last ran, the job types whose periodic jobs this host is to
-- enqueue, and the digests (hashes) of the limits that have changed.
CREATE OR REPLACE FUNCTION tailcar_renew_holds(
    host uuid,
    declared jsonb,
    lasting interval,
    worker_retention interval,
    OUT relayed text[],
    OUT relayed_ms_ago bigint,
    OUT scheduled text[],
    OUT changed_limits text[]
)
 RETURNS record
 LANGUAGE plpgsql
 SECURITY DEFINER
 SET lock_timeout TO '5s'
 SET jit TO 'off'
 SET search_path TO 'pg_catalog', 'tailcar_outbox', 'pg_temp'
AS $function$
declare
    by_worker   constant boolean := worker_retention is not null;
    own         tailcar_host;
    situation   text;
    silent      bigint;
    has_contact boolean;
    has_lock    boolean := true;
begin
    relayed := tailcar_stack_destinations();
    relayed_ms_ago := (select extract(epoch from now() - max(relayed_at)) * 1000 from lane);
    changed_limits := '{}';
    -- During a database outage no worker can renew, so afterwards they all look dead. A worker therefore treats another as dead
    -- only after it has itself renewed for 30 s without a gap.
    insert into tailcar_host as known (host_id, is_worker, seen_at, contact_since, held_until, name, retention)
    values (host, by_worker, now(), now(), now() + lasting, coalesce(declared #>> '{0, host_name}', tailcar_session_name()),
            worker_retention)
        on conflict (host_id) do update
       set (seen_at, held_until) = (now(), excluded.held_until),
           contact_since = case when known.seen_at < now() - lasting * 0.6 then now() else known.contact_since end
    returning * into own;
    has_contact := not by_worker or own.contact_since <= now() - interval '30 s';

    -- Return early if nothing has changed and some host has recently run the rest of this function. One host thus does that work
    -- for all, and its cost does not grow with the number of hosts.
    silent := (select count(*) from tailcar_host where held_until <= now());
    situation := (select concat_ws(' ', relayed, silent, count(*), sum(extract(epoch from began_at))) from tailcar_hold);
    if own.applied_to = situation and own.applied_at > now() - interval '1 min' and silent = 0
       and exists (select from tailcar_host where applied_at > now() - lasting / 6) then
        scheduled := own.scheduled;
        return;
    end if;

    -- A host whose declarations have changed waits for the lock, since the change must be applied before it takes a job. A host
    -- that only renews does not wait, and leaves the work to whoever has the lock.
    if tailcar_record_holds(host, declared, case when by_worker then relayed else '{}' end) then
        perform pg_advisory_xact_lock(hashtext('tailcar_renew_holds'), 0);
    else
        has_lock := pg_try_advisory_xact_lock(hashtext('tailcar_renew_holds'), 0);
    end if;

    if has_lock then
        -- Delete the hosts that have not renewed in time. A stack renews too rarely to tell a dead worker from a short database
        -- outage, so it deletes a worker only after a day.
        delete from tailcar_host
         where host_id in (select host_id
                             from tailcar_host
                            where held_until <= now()
                              and (host_id = host or not is_worker or by_worker and has_contact
                                   or held_until < now() - interval '1 day')
                              for update skip locked);
        changed_limits := tailcar_apply_holds(lasting / 3);

        perform tailcar_apply_received_queues() where declared <> '[]';
        -- Beside a stack, only its janitor removes old jobs.
        perform tailcar_settle_retention(own.contact_since) where by_worker and relayed = '{}';

        -- A shorter retention replaces a destination's longer one only if no worker has stated that for about an hour.
        delete from tailcar_worker_destination where destination = any(relayed);
        insert into tailcar_worker_destination (destination, retention, seen_at)
        select destination, coalesce(nullif(worker_retention, '0'), retention, '0'), now()
          from tailcar_hold
          left join tailcar_worker_destination as known using (destination)
         where by_worker and host_id = host
           and (retention >= worker_retention
                and seen_at > now() - case when retention = worker_retention then interval '10 min' else '1 hour' end) is not true
            on conflict (destination) do update set (retention, seen_at) = (excluded.retention, now());
    end if;

    -- A host that declares a job type without running it may have outdated payloads for its schedules. So it enqueues
    -- the type's periodic jobs only while no host runs the type.
    scheduled := array(select job_type
                         from tailcar_held_types() as held
                        where schedules <> '[]'
                          and (job_type, schedules) in (select its ->> 'job_type', its -> 'schedules'
                                                          from tailcar_hold as hold, jsonb_array_elements(job_types) as its
                                                         where host_id = host and (hold.runs or not held.runs)));
    -- tailcar_schedule records up to what time each type's periodic jobs have been enqueued. Delete the rows of removed
    -- schedules, so that one which is added again gets no jobs for the time in between. A schedule counts as removed
    -- once hosts run its destination and none of them declares it. A row whose time is in the future stays: if its
    -- schedule comes back before that time, it goes on from there and loses no tick.
    delete from tailcar_schedule
     where has_lock and enqueued_until < now()
       and job_type in (select job_type from tailcar_job_type join tailcar_hold using (destination) where host_id = host and runs)
       and job_type not in (select its ->> 'job_type'
                              from tailcar_held_destinations(), jsonb_array_elements(job_types) as its
                             where runs and its -> 'schedules' <> '[]');
    update tailcar_host
       set (applied_at, applied_to, scheduled) = (now(), situation, tailcar_renew_holds.scheduled)
     where has_lock and host_id = host;
end
$function$;
