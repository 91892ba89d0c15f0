-- Written by `make prepare`. To change it, add a migration.

-- How many jobs a rate admits now for a group or, with an empty name, for the destination. If none, when to ask again.
CREATE FUNCTION tailcar_rate_room(
    queue text,
    name text,
    rate integer,
    period interval,
    moment timestamp with time zone,
    OUT room integer,
    OUT look_at timestamp with time zone
)
 RETURNS record
 LANGUAGE plpgsql
 STABLE
AS $function$
declare
    unstarted integer;
    oldest    timestamptz;
begin
    select rate - coalesce(sum(jobs), 0), min(admitted_at) + period into room, look_at
      from tailcar_admission
     where destination = queue and group_name = name and admitted_at > moment - period;
    if room <= 0 then
        return;
    end if;
    -- Otherwise the messages of many periods would gather while the consumer is away, and then start together.
    select count(*), min(since) into unstarted, oldest
      from (select (select next_attempt_at from job where job_id = turn.job_id and status <> 'CLAIMED')
              from tailcar_turn as turn
             where destination = queue and state = 'admitted' and name = ''
             union all
            select (select next_attempt_at from job where job_id = turn.job_id and status <> 'CLAIMED')
              from tailcar_turn as turn
             where destination = queue and state = 'admitted' and name <> '' and group_name = name) as admitted (since)
     where since is not null;
    room := least(room, rate - unstarted);
    -- A start leaves no note.
    look_at := moment + least(greatest((moment - oldest) / 4, '20 ms'), '1 minute');
end
$function$;
