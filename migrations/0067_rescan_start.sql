-- A worker's rescan can read on from where the last one began to find due events, and so pass fewer dead rows.

drop function tailcar_first_due;
create function tailcar_first_due(queues text[], starts timestamptz[], reach interval)
returns table (queue text, due_at timestamptz, place bigint, next_start timestamptz)
language plpgsql stable
set plan_cache_mode = force_generic_plan set enable_seqscan = off set enable_bitmapscan = off set enable_sort = off set jit = off
set lock_timeout = '5s'
as $$
begin
    return query
    select name, case when is_open then first.next_attempt_at end, case when is_open then first.sequence end,
           -- The events of a paused destination count here too, so that a rescan finds them as soon as it is resumed.
           least(first.next_attempt_at, now() - reach)
      from unnest(queues, starts) as asked (name, start)
     cross join lateral (select (select paused_until > now() from lane where destination = name collate "C") is not true)
           as pause (is_open)
      left join lateral (select next_attempt_at, sequence
                           from outbox_event
                          where destination = name collate "C" and status = 'NEW'
                            and next_attempt_at between coalesce(start, '-infinity') and now()
                            and event_type <> 'tailcar-event'
                          order by next_attempt_at, sequence
                          limit 1) as first on true;
end
$$;
comment on function tailcar_first_due is
    'For each destination, the position of the first event from its start on that tailcar_exchange could take, if there is one. '
    'Without a start this passes all dead events. A call with next_start misses only the events of a transaction that is open '
    'now, and has been for longer than reach.';

do $$
begin
    execute format('alter function tailcar_first_due set search_path = pg_catalog, %I, pg_temp', current_schema());
end
$$;
