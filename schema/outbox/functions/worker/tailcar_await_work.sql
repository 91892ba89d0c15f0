-- A worker's long poll. It returns the destinations that tailcar_due_destinations finds, or else waits up to `patience` for a job
-- to be committed to one of them. Writers know nothing of it, so their commits cost no more.
--
-- A waiting call keeps a connection, also behind a pooler. So only one call waits for each destination, and is_watching says whether
-- this one may. Above read committed it could see no commit, and never waits.
CREATE OR REPLACE FUNCTION tailcar_await_work(queues text[], recent interval, patience interval, OUT due text[], OUT is_watching boolean)
 RETURNS record
 LANGUAGE plpgsql
 SET plan_cache_mode TO 'force_generic_plan'
 SET enable_seqscan TO 'off'
 SET enable_bitmapscan TO 'off'
 SET enable_sort TO 'off'
 SET jit TO 'off'
 SET lock_timeout TO '5s'
 SET search_path TO 'pg_catalog', 'tailcar_outbox', 'pg_temp'
AS $function$
declare
    ends     constant timestamptz := clock_timestamp() + patience;
    step     constant interval := '2 ms';
    pause    interval := step;
    seen     text := pg_current_snapshot();
    snapshot text;
    moment   timestamptz;
begin
    due := tailcar_due_destinations(queues, recent);
    is_watching := current_setting('transaction_isolation') like 'read %'
                   and (select bool_or(pg_try_advisory_xact_lock(hashtext('tailcar_await_work'), hashtext(queue))) from unnest(queues) as queue);
    while due is null and is_watching and clock_timestamp() < ends loop
        perform pg_sleep_for(least(pause, ends - clock_timestamp()));
        -- The snapshot changes whenever a transaction that has written ends.
        select pg_current_snapshot(), clock_timestamp() into snapshot, moment;
        continue when snapshot = seen;
        select array_agg(queue) into due
          from unnest(queues) as queue
         where (select true from tailcar_group_note where destination = queue collate "C" and noted_at >= now() - recent limit 1)
            or (select (select paused_until > moment from lane where destination = queue collate "C") is not true
                  from tailcar_messages
                 where destination = queue collate "C" and is_unsent and (held_until > moment) is not true
                   and send_at between moment - recent and moment
                 order by send_at, sequence
                 limit 1);
        seen := snapshot;
        -- Many destinations or dead rows make the search slow. It then runs less often, and takes a twentieth of a core at most.
        pause := greatest(step, 20 * (clock_timestamp() - moment));
    end loop;
end
$function$;
