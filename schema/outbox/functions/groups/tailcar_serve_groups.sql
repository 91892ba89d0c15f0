-- Admits up to `room` jobs, in equal shares, from the groups that have changed (`noted`) or are due to be evaluated. Returns the
-- number of jobs, and the names of the groups that it has evaluated. A group with further jobs goes to the back of the queue of
-- groups. If is_scarce, the rate's quota is nearly used up, and a group gets nothing until all of its admitted jobs have started.
CREATE OR REPLACE FUNCTION tailcar_serve_groups(
    rule tailcar_limit,
    mark tailcar_bookmark,
    noted tailcar_group_look[],
    room integer,
    is_scarce boolean,
    moment timestamp with time zone,
    OUT admitted integer,
    OUT names text[]
)
 RETURNS record
 LANGUAGE plpgsql
AS $function$
#variable_conflict use_variable
declare
    -- A group whose job is locked by a writer or an operator is tried again at this time.
    again   constant timestamptz := moment + interval '100 ms';
    -- Some groups turn out to have nothing to admit. So at least 100 are considered, even if there is room for fewer jobs.
    most    constant integer := case when room > 0 then greatest(room, 100) else 0 end;
    share   integer;
    name    text;
    batch   text[];
    seen    record;
    since   timestamptz;
    times   timestamptz[] := '{}';
    chosen  text[] := '{}';
    let_in  text[] := '{}';
    missing bigint;
    others  text[];
begin
    names := array(select group_name
                     from ((select group_name, look_at, true as is_queued
                              from tailcar_group_look
                             where destination = rule.destination and look_at > '-infinity'
                               and look_at between mark.looks_from and moment
                             order by look_at
                             limit most)
                           union all
                           select group_name, look_at, false from unnest(noted)) as due
                    group by group_name
                    order by coalesce(min(look_at) filter (where is_queued), min(look_at)), group_name
                    limit most);
    share := greatest(room / nullif(cardinality(names), 0), 1);
    <<serving>>
    while room > 0 and cardinality(times) < cardinality(names) loop
        share := least(share, room);
        -- Evaluate only so many groups at once that there is room for each to take its whole share.
        batch := names[cardinality(times) + 1 : cardinality(times) + least(room / share, 100)];
        for seen in select *
                      from tailcar_look_at_groups(rule.destination, batch, rule, share, moment, mark.bookmark_id is not null)
        loop
            exit serving when clock_timestamp() > moment + interval '1 second' and times <> '{}';
            if seen.due_at <= moment then
                select * into seen.job_ids, seen.look_at from tailcar_choose(rule, seen.name, seen.due_at, share, moment, again);
            else
                seen.look_at := least(seen.look_at, seen.due_at);
            end if;
            if seen.job_ids is not null and rule.quiet is not null and seen.name not in ('', tailcar_no_group()) then
                if not tailcar_merge(seen.job_ids[1], rule.replaces, moment) then
                    times := times || again;
                    continue;
                end if;
            end if;
            if seen.job_ids is not null and is_scarce then
                since := tailcar_unstarted_since(rule.destination, seen.name);
                if since is not null then
                    times := times || tailcar_start_look(since, moment);
                    continue;
                end if;
            end if;
            times := times || seen.look_at;
            chosen := chosen || seen.job_ids;
            room := room - coalesce(cardinality(seen.job_ids), 0);
        end loop;
    end loop;
    names := names[:cardinality(times)];

    if cardinality(chosen) > 0 then
        let_in := tailcar_let_in(rule, chosen, moment);
    end if;
    if cardinality(let_in) < cardinality(chosen) then
        for name, missing in select (select group_name from tailcar_turn where job_id = id), count(*)
                               from (select unnest(chosen) except select unnest(let_in)) as locked (id)
                              group by 1
        loop
            -- A job that was deleted meanwhile has no turn, and so no group name here. It can be skipped, since its
            -- deletion leaves a note, which makes tailcar_admit evaluate the group again.
            continue when array_position(names, name) is null;
            -- If the limit does not prescribe which job runs, the group's next jobs are admitted in place of those that are
            -- locked.
            others := case when name = '' or rule.in_order is not true and rule.quiet is null
                           then tailcar_let_in(rule, tailcar_unlocked_jobs(rule.destination, name, missing), moment)
                      end;
            let_in := let_in || others;
            times[array_position(names, name)] := case when cardinality(others) = missing then moment else again end;
        end loop;
    end if;

    perform tailcar_queue_looks(mark, names, times, noted, moment);
    admitted := cardinality(let_in);
end
$function$;
