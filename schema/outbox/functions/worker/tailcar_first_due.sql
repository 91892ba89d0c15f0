-- Written by `make prepare`. To change it, add a migration.

-- The position of the first event that tailcar_exchange could take, for each destination that has one. Beside an old
-- snapshot this passes all dead events.
CREATE FUNCTION tailcar_first_due(queues text[])
 RETURNS TABLE(queue text, due_at timestamp with time zone, place bigint)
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
$function$;
