-- Returns the place and the due time of each scheduled, retrying or pausing job of a group, the earliest first. That includes
-- jobs which are due already but have not been woken yet.
CREATE OR REPLACE FUNCTION tailcar_timed_turns(queue text, name text, since timestamp with time zone DEFAULT NULL::timestamp with time zone)
 RETURNS TABLE(place bigint, due_at timestamp with time zone)
 LANGUAGE sql
 STABLE
AS $function$
    select place, case when state <> 'waiting' then wake_at end
      from tailcar_turn
     where destination = queue and group_name = name
       and case when state <> 'waiting' then wake_at end >= coalesce(since, '-infinity')
     order by 2
$function$;
