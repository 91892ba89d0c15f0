-- Updates tailcar_group_look, the queue of groups that have to be evaluated. `served` has the groups that have just
-- been evaluated, and `times` says when each has to be evaluated next. A group whose time is null leaves the queue.
-- `noted` has the groups that have changed. Each of those that was not served is queued too, unless it is due there
-- already.
CREATE OR REPLACE FUNCTION tailcar_queue_looks(
    mark tailcar_bookmark,
    served text[],
    times timestamp with time zone[],
    noted tailcar_group_look[],
    moment timestamp with time zone
)
 RETURNS void
 LANGUAGE plpgsql
AS $function$
begin
    with changed as materialized (
        select wanted.group_name, wanted.look_at, known.ctid as row_id
          from (select group_name, look_at, true as is_served from unnest(served, times) as next (group_name, look_at)
                 union all
                select group_name, look_at, false from unnest(noted) where group_name not in (select unnest(served))) as wanted
          left join lateral (select ctid, look_at
                               from tailcar_group_look
                              where destination = mark.destination and group_name = wanted.group_name
                                and version >= coalesce((select bookmark_id
                                                           from tailcar_group_bookmark_of(mark.destination, wanted.group_name)
                                                          where mark.bookmark_id is not null), 0)
                              limit 1) as known on true
         where is_served or (known.look_at <= moment) is not true
    ), replaced as (
        delete from tailcar_group_look where ctid = any(array(select row_id from changed where row_id is not null))
    )
    -- Searches of this queue start at the bookmark's looks_from. A changed group's look_at is the time at which the change was
    -- recorded, which can be before looks_from if its transaction committed late. Such a look_at is raised to looks_from, since
    -- no search would find the group otherwise.
    insert into tailcar_group_look (destination, group_name, look_at)
    select mark.destination, group_name, greatest(look_at, mark.looks_from) from changed where look_at is not null;
end
$function$;
