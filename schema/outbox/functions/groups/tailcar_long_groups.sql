-- Returns the groups that have the most waiting jobs, the longest first. In a large table the result is an estimate.
CREATE OR REPLACE FUNCTION tailcar_long_groups(most integer)
 RETURNS TABLE(destination text, group_name text)
 LANGUAGE sql
 STABLE
 SET search_path TO 'pg_catalog', 'tailcar_outbox', 'pg_temp'
AS $function$
    -- A sample of 2,000 pages finds the long groups. It can miss all rows of a table that is mostly empty space, so the first 100
    -- waiting turns of each limited destination are read from the index as well.
    select destination, group_name
      from (select destination, group_name, count(*) as jobs
              from tailcar_turn
                   tablesample system (least(2000 * 8192.0 / (pg_relation_size('tailcar_turn') + 1), 1) * 100) repeatable (0)
             where state = 'waiting'
             group by destination, group_name
             union all
            select tailcar_limit.destination, group_name, count(*)
              from tailcar_limit
             cross join lateral (select group_name
                                   from tailcar_turn
                                  where destination = tailcar_limit.destination and state = 'waiting'
                                  order by group_name, place
                                  limit 100) as first
             where is_limited
             group by tailcar_limit.destination, group_name) as seen
     group by destination, group_name
     order by max(jobs) desc, destination, group_name
     limit most
$function$;
