-- Maintains the bookmarks at the end of tailcar_admit. If that call has read many dead rows, which `wasted` counts, this function
-- takes new bookmarks for the destination and for the groups of the call. It deletes them once they save nothing, so a
-- destination seldom has any unless an old snapshot is open.
CREATE OR REPLACE FUNCTION tailcar_keep_bookmarks(
    rule tailcar_limit,
    stored tailcar_bookmark,
    mark tailcar_bookmark,
    served text[],
    noted tailcar_group_look[],
    wasted bigint,
    moment timestamp with time zone
)
 RETURNS void
 LANGUAGE plpgsql
AS $function$
declare
    -- Taking a bookmark costs about as much as reading this many dead rows.
    price    constant integer := 50;
    is_worth constant boolean := wasted > price * (2 + greatest(cardinality(served), cardinality(noted)));
    name     text;
begin
    if is_worth then
        -- The empty group name is always included, since the counters of the destination's rate are stored under it.
        for name in select '' union select unnest(served) union (select group_name from unnest(noted) limit 1000) loop
            perform tailcar_bookmark_group(mark.destination, name);
        end loop;
    end if;
    -- The destination's bookmark is also replaced, whatever that costs, if tailcar_admit has moved wakes_from back. That happens
    -- when a turn commits late, with a wake_at before the stored wakes_from. Later calls start their search at the stored time,
    -- so with the old bookmark they would miss that turn.
    if is_worth or mark.wakes_from < stored.wakes_from then
        perform tailcar_bookmark_destination(rule, mark, moment);
        if date_trunc('minute', stored.taken_at) is distinct from date_trunc('minute', moment) then
            delete from tailcar_bookmark where destination = mark.destination and taken_at < moment;
            delete from tailcar_group_bookmark where destination = mark.destination and taken_at < moment - interval '1 hour';
        end if;
    elsif stored.bookmark_id is not null and mark.taken_at is null then
        -- tailcar_admit ignores a bookmark that is over a minute old, to test whether it is still needed. It has just done so,
        -- and has read few dead rows even without it. So the bookmarks no longer save anything, and are deleted.
        delete from tailcar_bookmark where destination = mark.destination;
        delete from tailcar_group_bookmark where destination = mark.destination;
    end if;
end
$function$;
