-- Returns the dead_reason for a job that is past its max_age. That is EXPIRED, or STALE if newer work has superseded
-- the job. Nobody misses a stale job, so it gets no failure job and fires no alarm.
--
-- A job is superseded if the data that it works on (its row in collection_window) has been corrected since it was
-- enqueued. It is also superseded if its type is debounced (the limit `latest`, which sets `replaces`), and a later
-- job of the same type and group is waiting.
CREATE OR REPLACE FUNCTION tailcar_expiry_reason(overdue outbox)
 RETURNS text
 LANGUAGE plpgsql
 STABLE
AS $function$
begin
    if overdue.has_window and tailcar_has_newer_window(overdue.job_id) then
        return 'STALE';
    elsif overdue.turn_group not in ('', tailcar_no_group()) then
        perform from tailcar_turn
          where (select overdue.job_type = any(replaces) from tailcar_limit where destination = overdue.destination)
            and (destination, state, group_name) = (overdue.destination, 'waiting', overdue.turn_group)
            and place > (select place from tailcar_turn where job_id = overdue.job_id)
            and job_type = overdue.job_type
          order by place
          limit 1;
    end if;
    return case when found then 'STALE' else 'EXPIRED' end;
end
$function$;
