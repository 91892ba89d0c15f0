-- Returns the bookmark of a group, with its ranges widened to cover the turns that have changed since it was taken. Returns null
-- if the group has none. The result is valid only in the caller's snapshot, so read the turns in the same statement or stable
-- function.
CREATE OR REPLACE FUNCTION tailcar_catch_up(queue text, name text)
 RETURNS tailcar_group_bookmark
 LANGUAGE plpgsql
 STABLE
AS $function$
declare
    -- A turn with a higher transaction id than this was restored from another server's dump. The bookmark was taken after the
    -- restore, so it covers that turn already.
    newest constant xid8 := greatest(pg_snapshot_xmax(pg_current_snapshot()), pg_current_xact_id_if_assigned());
    mark   tailcar_group_bookmark;
begin
    select * into mark from tailcar_group_bookmark_of(queue, name);
    if not found then
        return null;
    end if;
    select mark.waiting + coalesce(range_agg(spot) filter (where state = 'waiting'), '{}'),
           mark.admitted + coalesce(range_agg(spot) filter (where state = 'admitted'), '{}'),
           mark.pausing + coalesce(range_agg(spot) filter (where state = 'pausing'), '{}'),
           mark.held + coalesce(range_agg(spot) filter (where state in ('retrying', 'pausing', 'dead')), '{}'),
           least(mark.timed_from, min(wake_at) filter (where state <> 'waiting'))
      into mark.waiting, mark.admitted, mark.pausing, mark.held, mark.timed_from
      from tailcar_unseen(mark.turns_seen, mark.taken_by)
     cross join lateral (select state, int8range(place, place + 1) as spot, wake_at
                           from tailcar_turn
                          where destination = queue and group_name = name
                            and changed_by > '0' and changed_by between first_id and coalesce(last_id, newest)
                          order by changed_by) as changed;
    return mark;
end
$function$;
