-- Returns whether an admitted job must not start after all, because its group has been paused or tailcar_lapse has withdrawn its
-- admission. Such a job is parked again, unless it is claimed already.
--
-- `name` is null for a job that has no turn although its destination limits groups, as when its writer's transaction began before
-- the limit was declared. It is parked too.
CREATE OR REPLACE FUNCTION tailcar_park_if_barred(id text, queue text, name text)
 RETURNS boolean
 LANGUAGE plpgsql
 SECURITY DEFINER
 SET search_path TO 'pg_catalog', 'tailcar_outbox', 'pg_temp'
AS $function$
begin
    if name is null then
        return tailcar_park_jobs(array[id collate "C"]) > 0;
    end if;
    -- Only an admitted job is held back here. The test kits, with which users test their handlers, claim jobs that were
    -- never admitted, and those run even in a paused group.
    perform from tailcar_turn
      where job_id = id collate "C"
        -- "is true" keeps the planner from choosing an index by state, which would read the admitted turns of all groups.
        and (state = 'admitted') is true
        and (has_lapsed or exists (select from tailcar_turn
                                    where destination = queue collate "C" and state = 'pausing' and group_name = name collate "C"
                                      and (wake_at > now()) is true));
    if not found then
        return false;
    end if;
    perform tailcar_park_jobs(array[id collate "C"]);
    return true;
end
$function$;
