-- Returns the send_at (`due_at`) and sequence (`place`) of each destination's first due message. Both are null if
-- it has none, or is paused. Integration events count only if for_relay is true, since no worker can send them. The
-- search begins at the time that `starts` has for the destination. If that is null, the search has to pass all the dead
-- rows at the start of the index.
--
-- Pass next_start as the start of the next call. It lies at least `reach` in the past, because a new event is due from
-- the start of its transaction, but becomes visible only at the commit. So the next call can miss only the events of a
-- transaction that is open now, and has been for longer than `reach`. The job of a crashed worker keeps its old place, so it
-- may take a search from the start to find that.
CREATE OR REPLACE FUNCTION tailcar_first_due(queues text[], starts timestamp with time zone[], reach interval, for_relay boolean)
 RETURNS TABLE(queue text, due_at timestamp with time zone, place bigint, next_start timestamp with time zone)
 LANGUAGE plpgsql
 STABLE
 SET plan_cache_mode TO 'force_generic_plan'
 SET enable_seqscan TO 'off'
 SET enable_bitmapscan TO 'off'
 SET enable_sort TO 'off'
 SET jit TO 'off'
 SET lock_timeout TO '5s'
 SET search_path TO 'pg_catalog', 'tailcar_outbox', 'pg_temp'
AS $function$
begin
    return query
    select name, case when is_open then first.send_at end, case when is_open then first.sequence end,
           -- next_start does not move past the first event of a paused destination either, so that a later call finds
           -- that event as soon as the destination is resumed.
           least(first.send_at, now() - reach)
      from unnest(queues, starts) as asked (name, start)
     cross join lateral (select (select paused_until > now() from lane where destination = name collate "C") is not true)
           as pause (is_open)
      left join lateral (select send_at, sequence
                           from tailcar_messages
                          where destination = name collate "C" and is_unsent and (held_until > now()) is not true
                            and send_at between coalesce(start, '-infinity') and now()
                            and (for_relay or is_job)
                          order by send_at, sequence
                          limit 1) as first on true;
end
$function$;
