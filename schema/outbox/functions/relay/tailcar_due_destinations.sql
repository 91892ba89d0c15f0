-- Returns those of the given destinations that have a message to send or work for tailcar_admit, or null if none has. If `recent`
-- is given, a message counts only if it became due within that time.
CREATE OR REPLACE FUNCTION tailcar_due_destinations(queues text[], recent interval)
 RETURNS text[]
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
    -- The subqueries only test whether a row exists. Their "order by" forces the planner to use the index with that order,
    -- whatever the statistics say.
    return (
        select array_agg(queue)
          from unnest(queues) as queue
         cross join tailcar_bookmark_of(queue) as mark
         where exists (select from tailcar_new_notes(mark))
            or (select true
                  from tailcar_turn
                 where destination = queue collate "C" and wake_at between mark.wakes_from and now()
                 order by wake_at
                 limit 1)
            -- While parts keep ending, their notes are added in batches.
            or exists (select from job_part_note where destination = queue collate "C" and noted_at < now() - interval '100 ms')
            or (select applied_until < 'infinity' from tailcar_limit where destination = queue collate "C")
            or (select paused_until > now() from lane where destination = queue collate "C") is not true
               and ((select true
                       from tailcar_messages
                      where destination = queue collate "C" and is_unsent and (held_until > now()) is not true
                        and send_at between coalesce(now() - recent, '-infinity') and now()
                      order by send_at, sequence
                      limit 1)
                    or (select true
                          from tailcar_group_look
                         where destination = queue collate "C" and look_at > '-infinity'
                           and look_at between mark.looks_from and now()
                         order by look_at
                         limit 1)));
end
$function$;
