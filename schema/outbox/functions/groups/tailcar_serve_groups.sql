-- Written by `make prepare`. To change it, add a migration.

-- Admits jobs of the groups that are due for a look, the same number of each. One with more goes to the back. If the
-- rate of the destination is used up, says until when.
CREATE FUNCTION tailcar_serve_groups(
    rule tailcar_limit,
    moment timestamp with time zone,
    OUT admitted integer,
    OUT look_at timestamp with time zone
)
 RETURNS record
 LANGUAGE plpgsql
AS $function$
#variable_conflict use_variable
declare
    -- How long to wait for a job that a writer or an operator has locked.
    again  constant timestamptz := moment + interval '100 ms';
    names  constant text[] := array(select group_name from tailcar_group_look as look
                                     where destination = rule.destination and look.look_at > '-infinity' and look.look_at <= moment
                                     order by look.look_at limit 1000);
    room   integer := 1000;
    share  integer;
    name   text;
    seen   record;
    times  timestamptz[] := '{}';
    chosen text[] := '{}';
    let_in text[];
begin
    admitted := 0;
    if cardinality(names) = 0 then
        return;
    elsif rule.rate is not null then
        seen := tailcar_rate_room(rule.destination, '', rule.rate, rule.period, moment);
        if seen.room <= 0 then
            look_at := seen.look_at;
            return;
        end if;
        room := least(room, seen.room);
    end if;

    share := greatest(room / cardinality(names), 1);
    foreach name in array names loop
        exit when room <= 0 or clock_timestamp() > moment + interval '1 second';
        delete from tailcar_group_look where destination = rule.destination and group_name = name;
        seen := tailcar_look(rule.destination, name, rule, least(share, room), moment);
        if seen.job_ids[1] is not null and rule.quiet is not null and name <> '' then
            if not tailcar_merge(seen.job_ids[1], moment) then
                seen.job_ids := null;
                seen.look_at := again;
            end if;
        end if;
        -- A pause ends when tailcar_wake finds its job due.
        times := times || case when seen.waits_for is distinct from 'pause' then seen.look_at end;
        chosen := chosen || seen.job_ids;
        room := room - coalesce(cardinality(seen.job_ids), 0);
    end loop;

    let_in := tailcar_let_in(rule, chosen, moment);
    admitted := cardinality(let_in);
    insert into tailcar_group_look (destination, group_name, look_at)
    select rule.destination, next.name, max(next.time)
      from (select * from unnest(names, times)
            union all
            select group_name, again
              from tailcar_turn
             where job_id = any(array(select unnest(chosen) except select unnest(let_in)))) as next (name, time)
     where next.time is not null
     group by next.name;
end
$function$;
