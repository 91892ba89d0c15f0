-- A worker searches for events behind its cursors with a statement of its own, so that no exchange waits for that search.

create function tailcar_first_due(queues text[]) returns table (queue text, due_at timestamptz, place bigint)
language plpgsql stable
set plan_cache_mode = force_generic_plan set enable_seqscan = off set enable_bitmapscan = off set enable_sort = off set jit = off
set lock_timeout = '5s'
as $$
begin
    return query
    select name, first.next_attempt_at, first.sequence
      from unnest(queues) as name
     cross join lateral (select next_attempt_at, sequence
                           from outbox_event
                          where destination = name collate "C" and status = 'NEW' and next_attempt_at <= now()
                            and event_type <> 'tailcar-event'
                            and (select paused_until > now() from lane where destination = name collate "C") is not true
                          order by next_attempt_at, sequence
                          limit 1) as first;
end
$$;
comment on function tailcar_first_due is
    'The position of the first event that tailcar_exchange could take, for each destination that has one. Beside an old snapshot '
    'this passes all dead events.';

do $$
begin
    execute format('alter function tailcar_first_due set search_path = pg_catalog, %I, pg_temp', current_schema());
end
$$;
