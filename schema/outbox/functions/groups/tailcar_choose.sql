-- Chooses the jobs to admit in a group that has scheduled or retrying jobs which have become due. It first wakes those, and then
-- evaluates the group's limit again. look_at says when to evaluate the group next: at the time `again` if a due job is locked,
-- and at the latest when another job becomes due.
CREATE OR REPLACE FUNCTION tailcar_choose(
    rule tailcar_limit,
    name text,
    due timestamp with time zone,
    most integer,
    moment timestamp with time zone,
    again timestamp with time zone,
    OUT job_ids text[],
    OUT look_at timestamp with time zone
)
 RETURNS record
 LANGUAGE plpgsql
AS $function$
declare
    is_full constant boolean := tailcar_wake(rule.destination, name, most, due, moment) = most;
    seen    record;
begin
    select * into seen from tailcar_look_at_groups(rule.destination, array[name], rule, most, moment, true);
    look_at := seen.due_at;
    if seen.due_at <= moment then
        -- Some due jobs have not been woken. Either there were too many for one call, or other transactions have locked them.
        look_at := case when is_full then moment else again end;
        if is_full and name <> '' and (rule.in_order or rule.quiet is not null) then
            -- Admit nothing yet. A job that is still to be woken may be the one that has to run: the first of an
            -- ordered group, or the newest of a debounced one.
            return;
        elsif rule.in_order and name <> '' then
            -- In an ordered group, the chosen job must not overtake a due job that is locked.
            perform from tailcar_timed_turns(rule.destination, name, seen.due_at)
              where due_at <= moment and place < (select place from tailcar_turn where job_id = seen.job_ids[1])
              limit 1;
            if found then
                return;
            end if;
        end if;
    end if;
    job_ids := seen.job_ids;
    look_at := least(look_at, seen.look_at);
end
$function$;
