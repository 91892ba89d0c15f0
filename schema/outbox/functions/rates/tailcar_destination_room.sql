-- Returns in `room` how many jobs one call of tailcar_admit may admit, for all groups together. If that is none, look_at says
-- when to ask again. is_scarce says that the rate's quota is nearly used up. The argument `ended` is the number of admitted jobs
-- that have ended since the last call.
CREATE OR REPLACE FUNCTION tailcar_destination_room(
    rule tailcar_limit,
    ended integer,
    moment timestamp with time zone,
    mark tailcar_bookmark,
    OUT room integer,
    OUT is_scarce boolean,
    OUT look_at timestamp with time zone
)
 RETURNS record
 LANGUAGE plpgsql
 STABLE
AS $function$
declare
    counts     tailcar_group_bookmark;
    is_watched boolean;
    rated      record;
    spare      integer;
begin
    room := 1000;
    is_scarce := false;
    if coalesce(rule.rate, rule.group_rate) is null then
        return;
    end if;
    select * into counts from tailcar_group_bookmark_of(rule.destination, '');
    -- Find out whether a relay polls this destination continuously. Two minutes are allowed, since there can be a gap between two
    -- of its invocations, and since a relay that finds the lane's row locked does not update watched_until.
    is_watched := exists (select from lane where destination = rule.destination and watched_until > now() - interval '2 minutes');
    if not is_watched then
        room := least(room,
                      tailcar_lead_room(rule.destination, tailcar_admitted(rule.destination, counts), ended, mark.events_from));
        -- Nothing tells tailcar_admit that a worker has taken an event, so it has to poll until there is room again.
        look_at := case when room = 0 then moment + interval '500 ms' end;
    end if;
    if rule.rate is not null and room > 0 then
        rated := tailcar_rate_room(rule.destination, '', rule.rate, rule.period, moment, counts, mark.unstarted_from);
        room := least(room, rated.room);
        look_at := case when room <= 0 then rated.look_at end;
        -- A relay sends whatever is admitted. One group's backlog could thus take the whole quota of a long period, and a group
        -- that came later would wait for the next period. So part of the quota is kept in reserve: room for one more job for each
        -- job that is admitted and unfinished. A newly admitted job both uses quota and adds to the reserve, which is why `spare`
        -- is halved. Once nothing is spare, each call may admit half of the remaining quota, and at least one job.
        --
        -- The reserve needs a relay that polls continuously. If the relay ran only once a minute, the consumers would finish the
        -- admitted jobs and then be idle until its next run.
        if room > 0 and is_watched and rule.period > '1 minute' then
            spare := (rated.room - tailcar_admitted(rule.destination, counts)) / 2;
            is_scarce := spare <= 0;
            room := least(room, case when is_scarce then greatest(rated.room / 2, 1) else spare end);
        end if;
    end if;
end
$function$;
