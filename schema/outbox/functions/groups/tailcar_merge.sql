-- Implements the limit `latest`, under which only the newest job of each of job_types in a group runs. `newest` is that job's id.
-- The function marks the group's earlier waiting and retrying jobs of the same type as STALE. It returns true if none of them is
-- left, so that the newest job may be admitted. A job of any other type replaces nothing.
--
-- The newest job inherits since when those jobs have been unrunnable, or a stream of new jobs would hide a bad deploy. It inherits
-- none of their waits, and so does not die any sooner.
CREATE OR REPLACE FUNCTION tailcar_merge(newest text, job_types text[], moment timestamp with time zone)
 RETURNS boolean
 LANGUAGE plpgsql
AS $function$
declare
    most   constant integer := 1000;
    older  text[];
    merged integer;
    since  timestamptz;
begin
    -- Lock the newest job first. Otherwise it could be cancelled while the older ones are made STALE, and no job at all would
    -- run.
    perform from outbox where job_id = newest and tailcar_turn_state(outbox, moment) = 'waiting' for no key update skip locked;
    if not found then
        return false;
    end if;
    -- If there are too many jobs for one call, the oldest are left for last. The limit lets the newest job run early, while more
    -- jobs keep arriving, once the oldest waiting job has waited for tailcar_limit.at_most. Marking that oldest job as STALE
    -- first would move this deadline, and could put off the rest of the work.
    older := array(select earlier.job_id
                     from tailcar_turn as turn
                    cross join tailcar_catch_up(turn.destination, turn.group_name) as live
                    cross join lateral (values ('retrying', live.held), ('waiting', live.waiting)) as merging (state, places)
                    cross join lateral (select job_id
                                          from tailcar_turn
                                         where (destination, state, group_name) = (turn.destination, merging.state, turn.group_name)
                                           and place >= lower(coalesce(merging.places, '{[-9223372036854775808,)}'))
                                           and place < turn.place
                                           and job_type = turn.job_type
                                         order by place desc
                                         limit most) as earlier
                    where turn.job_id = newest and turn.job_type = any(job_types)
                      -- Such a job is chosen for being the oldest, and stands for no other.
                      and not turn.is_irreplaceable);
    select count(tailcar_record_death(replaced, 'STALE', 'replaced by job ' || newest)),
           min((replaced).unrunnable_since) filter (where (replaced).unrunnable_count is not null)
      into merged, since
      from (select outbox as replaced
              from outbox
             where job_id = any(older) and tailcar_turn_state(outbox, moment) in ('retrying', 'waiting') and step = 0
               for update skip locked) as locked;
    if since is not null then
        update outbox set (unrunnable_count, unrunnable_since) = (0, since) where job_id = newest and unrunnable_count is null;
    end if;
    return merged = cardinality(older) and merged < most;
end
$function$;
