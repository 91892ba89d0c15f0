-- Evaluates a destination's limit for each of the named groups, and changes nothing. It returns one row for each group.
--
-- job_ids has up to `most` jobs that may run now. Otherwise waits_for says what the group waits for, and `holder` names the job
-- that is in the way. look_at is when to evaluate the group again, or null if only a change of one of its jobs can help. due_at
-- is when its first scheduled or retrying job becomes due.
CREATE OR REPLACE FUNCTION tailcar_look_at_groups(
    queue text,
    names text[],
    rule tailcar_limit,
    most integer,
    moment timestamp with time zone,
    has_bookmarks boolean
)
 RETURNS TABLE(
    name text,
    job_ids text[],
    waits_for text,
    holder text,
    look_at timestamp with time zone,
    due_at timestamp with time zone
)
 LANGUAGE plpgsql
 STABLE
 SET plan_cache_mode TO 'force_generic_plan'
 SET jit TO 'off'
AS $function$
#variable_conflict use_column
declare
    marks tailcar_group_bookmark[];
    facts record;
    room  integer;
    rated record;
begin
    if has_bookmarks then
        marks := array(select (select tailcar_catch_up(queue, name) from tailcar_group_bookmark_of(queue, name))
                         from unnest(names) as name);
    end if;
    -- One statement reads all groups, since starting a statement costs more than reading a group. The statement gathers the
    -- facts, and the body of the loop decides from them. Some conditions in the statement only avoid reading facts that the loop
    -- would not use. For example, a group's waiting jobs are not read if the group has reached its concurrency.
    for facts in
        select name, mark, pause.job_id as paused_by, pause.wake_at as paused_until, running.free, running.job_id as full_by,
               next.job_ids, next.quiet_at,
               (select due_at from tailcar_timed_turns(queue, name, (mark).timed_from) limit 1) as due_at,
               -- A newer job waits for one that it cannot replace.
               case when (rule.in_order and name <> '' or is_debounced) and next.place is not null
                    then (select earlier.job_id
                            from (values ('retrying'), ('pausing'), ('dead')) as holding (state)
                           cross join lateral (select job_id, place
                                                 from tailcar_turns(queue, name, holding.state, (mark).held)
                                                where rule.in_order or is_irreplaceable and holding.state <> 'dead'
                                                limit 1) as earlier
                           where earlier.place < next.place
                           order by earlier.place
                           limit 1)
               end as held_by
          from (select name, marks[number] as mark from unnest(names) with ordinality as asked (name, number) offset 0) as asked
          -- Jobs without a group may be about anything, so none of them replaces another.
         cross join lateral (select rule.quiet is not null and name not in ('', tailcar_no_group())) as kind (is_debounced)
          -- A group is paused by a turn in the state pausing, but only until that turn's wake_at. The state alone is not enough:
          -- tailcar_wake, which changes it, skips locked jobs, so a lock on the job would prolong the pause.
          left join lateral (select job_id, wake_at
                               from tailcar_turns(queue, name, 'pausing', (mark).pausing)
                              where (wake_at > moment) is true
                              limit 1) as pause on true
          -- Failure jobs, whose group has no name, wait only for the rate of their destination.
         cross join lateral (select case when name <> '' then rule.concurrency - count(*)::integer end as free,
                                    min(job_id) as job_id
                               from tailcar_turns(queue, name, 'admitted', (mark).admitted)
                              where rule.concurrency is not null and name <> '') as running
          left join lateral (-- Read one job more than can be admitted, to learn whether any would be left.
                             select array_agg(job_id) as job_ids, min(place) as place, null::timestamptz as quiet_at
                               from (select job_id, place
                                       from tailcar_turns(queue, name, 'waiting', (mark).waiting)
                                      where not is_debounced and (running.free <= 0) is not true
                                      limit greatest(least(most, running.free), 0) + 1) as first
                             having count(*) > 0
                              union all
                             select array[(select job_id
                                             from tailcar_turn
                                            where (destination, state, group_name, place) = (queue, 'waiting', name, chosen))],
                                    chosen, quiet_at
                               -- The jobs of a type that the limit does not replace all run, the oldest first. Such a type
                               -- queues again after each retry, or one whose jobs keep returning would starve the others.
                               from (select case when job_type = any(rule.replaces)
                                                 then coalesce(min(place) filter (where is_irreplaceable), max(place))
                                                 else min(place)
                                            end,
                                            case when job_type = any(rule.replaces) and not bool_or(is_irreplaceable)
                                                 then least(max(enqueued_at) + rule.quiet, min(enqueued_at) + rule.at_most)
                                                 else least(greatest(min(enqueued_at), max(let_in_at)), moment)
                                            end
                                       from tailcar_turns(queue, name, 'waiting', (mark).waiting)
                                      where is_debounced and (running.free <= 0) is not true
                                      group by job_type
                                      order by 2, 1
                                      limit 1) as of_type (chosen, quiet_at)) as next on true
    loop
        name := facts.name;
        due_at := facts.due_at;
        job_ids := null;
        waits_for := case when facts.paused_by is not null then 'pause'
                          when facts.free <= 0 then 'concurrency'
                          when facts.held_by is not null then 'order'
                          when facts.quiet_at > moment then 'quiet'
                     end;
        holder := case waits_for when 'pause' then facts.paused_by
                                 when 'concurrency' then facts.full_by
                                 when 'order' then facts.held_by
                  end;
        look_at := case waits_for when 'pause' then facts.paused_until when 'quiet' then facts.quiet_at end;
        room := least(most, facts.free);

        if waits_for is null and facts.job_ids is not null and name <> '' and rule.group_rate is not null then
            rated := tailcar_rate_room(queue, name, rule.group_rate, rule.group_period, moment, facts.mark);
            room := least(room, rated.room);
            if room <= 0 then
                waits_for := 'group_rate';
                look_at := rated.look_at;
            end if;
        end if;
        if waits_for is null then
            -- A group with further waiting jobs is evaluated again at once, unless it has now reached its concurrency. In that
            -- case the end of one of its jobs causes the next evaluation.
            look_at := case when cardinality(facts.job_ids) > room and room is distinct from facts.free then moment end;
            job_ids := facts.job_ids[:room];
        end if;
        return next;
    end loop;
end
$function$;
