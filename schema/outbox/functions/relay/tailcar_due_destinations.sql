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
declare
    names    constant text[] collate "C" := queues;
    -- While parts keep ending, their notes are added in batches.
    batched  constant timestamptz := now() - interval '100 ms';
    paused   text[];
    moved_to text[];
    changing text[];
    marked   text[];
    unmarked text[];
    has_any  boolean;
begin
    -- The subqueries only test whether a row exists. Their "order by" forces the planner to use the index with that order,
    -- whatever the statistics say.
    select array(select destination from lane where destination = any(names) and paused_until > now()),
           array(select destination from tailcar_limit where destination = any(names) and applied_until < 'infinity'),
           array(select distinct destination from job_waiting where destination = any(names) and moved_from is not null),
           array_agg(name) filter (where is_marked), array_agg(name) filter (where is_marked is null)
      into paused, changing, moved_to, marked, unmarked
      from (select name, (select true from tailcar_bookmark where destination = name order by bookmark_id desc limit 1) as is_marked
              from unnest(names) as name
            offset 0) as asked;
    -- Groups seldom have work, and one scan for all destinations shows that far sooner than a search for each. Only those with a
    -- bookmark are left out, since the scan would read their dead rows.
    has_any := coalesce(
        (select true from tailcar_group_note where destination = any(unmarked) limit 1),
        (select true from tailcar_turn where destination = any(unmarked) and wake_at <= now() order by destination, wake_at limit 1),
        (select true
           from tailcar_group_look
          where destination = any(unmarked) and look_at > '-infinity' and look_at <= now()
          order by destination, look_at
          limit 1));

    return (
        select array_agg(name)
          from unnest(names) as name
         where name = any(changing)
            or case when name = any(marked) or name = any(moved_to) then tailcar_has_part_notes(name, batched)
                    else (select true from job_part_note where destination = name and noted_at < batched limit 1)
               end
            or name <> all(paused)
               and (select true
                      from tailcar_messages
                     where destination = name and is_unsent and (held_until > now()) is not true
                       and send_at between coalesce(now() - recent, '-infinity') and now()
                     order by send_at, sequence
                     limit 1)
            or case when has_any or name = any(marked) then (
                   select exists (select from tailcar_new_notes(mark))
                          or (select true
                                from tailcar_turn
                               where destination = name and wake_at between mark.wakes_from and now()
                               order by wake_at
                               limit 1)
                          or name <> all(paused)
                             and (select true
                                    from tailcar_group_look
                                   where destination = name and look_at > '-infinity' and look_at between mark.looks_from and now()
                                   order by look_at
                                   limit 1)
                     from tailcar_bookmark_of(name) as mark)
               end);
end
$function$;
