-- Returns in `room` how many more jobs a rate allows now, for the group `name` or, if that is empty, for the whole destination.
-- If it allows none, look_at says when to ask again.
CREATE OR REPLACE FUNCTION tailcar_rate_room(
    queue text,
    name text,
    rate integer,
    period interval,
    moment timestamp with time zone,
    mark tailcar_group_bookmark DEFAULT NULL::tailcar_group_bookmark,
    unstarted_from timestamp with time zone DEFAULT '-infinity'::timestamp with time zone,
    OUT room integer,
    OUT look_at timestamp with time zone
)
 RETURNS record
 LANGUAGE plpgsql
 STABLE
AS $function$
declare
    most      constant integer := 20;
    admitted  integer;
    unstarted integer;
    oldest    timestamptz;
begin
    select rate - coalesce(sum(jobs) filter (where admitted_at > moment - period), 0),
           min(admitted_at) filter (where admitted_at > moment - period) + period,
           sum(jobs) filter (where admitted_at = '-infinity')
      into room, look_at, admitted
      from tailcar_admission
     where destination = queue and group_name = name and version >= coalesce(mark.bookmark_id, 0);
    -- The number of jobs that are admitted but have not started must not exceed the rate either. Otherwise the messages of many
    -- periods would gather while the consumer is unavailable, and their jobs would then start together. Counting those jobs means
    -- reading their rows. So the count is skipped if the rate would hold even if no admitted job had started.
    if room <= 0 or admitted is null or admitted + room <= rate then
        return;
    end if;
    -- This query reads the admitted jobs until it has found 20 that have not started, since the consumers then have enough to do.
    -- If it stops there, it assumes that none of the remaining admitted jobs has started either. That can only make `room` too
    -- small, and so cannot break the rate.
    select count(*) + case when count(*) = most then greatest(admitted - max(jobs_read), 0) else 0 end, min(since)
      into unstarted, oldest
      from (select jobs_read, since
              from (select job_id, has_lapsed, row_number() over (rows unbounded preceding) as jobs_read
                      from (select job_id, has_lapsed from tailcar_rated_turns(queue, unstarted_from) where name = ''
                             union all
                            select job_id, has_lapsed from tailcar_turns(queue, name, 'admitted', mark.admitted) where name <> ''
                           ) as turns
                   ) as turn
             cross join lateral (select next_attempt_at as since
                                   from outbox
                                  where job_id = turn.job_id and status <> 'CLAIMED'
                                  limit 1) as job
             where not has_lapsed
             limit most) as first;
    room := least(room, rate - unstarted);
    look_at := tailcar_start_look(oldest, moment);
end
$function$;
