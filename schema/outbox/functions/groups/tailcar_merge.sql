-- Implements the limit `latest`, under which only the newest job of each type in a group runs. It makes the older jobs that
-- `newest` replaces STALE. Returns true if none of them is left, so that the newest may be admitted.
CREATE FUNCTION tailcar_merge(newest text, moment timestamp with time zone)
 RETURNS boolean
 LANGUAGE plpgsql
AS $function$
declare
    most   constant integer := 1000;
    older  text[];
    merged integer;
begin
    -- Lock the newest job first. Otherwise it could be cancelled while the older ones are made STALE, and no job at all would
    -- run.
    perform from job
      where job_id = newest and tailcar_turn_state(status, dead_reason, dismissed_at, ready_at, enqueued_at, moment) = 'waiting'
        for no key update skip locked;
    if not found then
        return false;
    end if;
    -- If there are too many jobs for one call, the oldest are left for last. A debounced group is due at the latest
    -- when its oldest job has waited for the limit's at_most. So keeping that job keeps the group due for the next
    -- call.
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
                    where turn.job_id = newest);
    update job
       set status = 'DEAD', dead_reason = 'STALE', finished_at = clock_timestamp(), last_error = 'replaced by job ' || newest
     where ctid = any(array(
           select ctid
             from job
            where job_id = any(older)
              and tailcar_turn_state(status, dead_reason, dismissed_at, ready_at, enqueued_at, moment) in ('retrying', 'waiting')
              for no key update skip locked));
    get diagnostics merged = row_count;
    return merged = cardinality(older) and merged < most;
end
$function$;
