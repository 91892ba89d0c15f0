-- Makes a host's rows in tailcar_hold, its holds, match what it has `declared`. It leaves out the destinations in `ceded`, which a
-- relay serves instead. Returns whether any row has changed.
--
-- When hosts disagree, the declarations with the latest began_at take precedence. An old release that is scaled up or restarted
-- during a deploy must not win that way, so a hold inherits began_at from any live hold with the same declarations.
--
-- A worker may also stall for so long that another host deletes its row in tailcar_host, and with it its holds. When the worker
-- comes back, it must not count as the newest either. So if it has no live hold to inherit from, it gets back its original
-- began_at, which it passes in `declared`.
CREATE OR REPLACE FUNCTION tailcar_record_holds(host uuid, declared jsonb, ceded text[])
 RETURNS boolean
 LANGUAGE sql
 SET search_path TO 'pg_catalog', 'tailcar_outbox', 'pg_temp'
AS $function$
    with wanted as (
        select * from jsonb_populate_recordset(null::tailcar_hold, declared) where destination <> all(ceded)
    ), live as (
        select destination, runs, digest, min(began_at) as began_at
          from tailcar_hold
          join tailcar_host using (host_id)
         where held_until > now()
         group by destination, runs, digest
    ), ended as (
        delete from tailcar_hold where host_id = host and destination not in (select destination from wanted) returning true
    ), written as (
        insert into tailcar_hold (host_id, destination, runs, digest, limits, job_types, began_at)
        select host, destination, runs, digest, limits, job_types,
               coalesce(live.began_at,
                        (select wanted.began_at from tailcar_host where host_id = host and is_worker and applied_at is null),
                        now())
          from wanted
          left join live using (destination, runs, digest)
         where not exists (select from tailcar_hold as own
                            where (own.host_id, own.destination, own.began_at) = (host, wanted.destination, live.began_at))
            on conflict (host_id, destination) do update set began_at = excluded.began_at
        returning true
    )
    select exists (table ended) or exists (table written)
$function$;
