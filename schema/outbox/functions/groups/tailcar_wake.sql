-- Written by `make prepare`. To change it, add a migration.

-- Lines up parked jobs whose time has come, and ends those that have expired. With a name, only the due jobs of that
-- group.
CREATE FUNCTION tailcar_wake(queue text, name text, most integer, since timestamp with time zone, moment timestamp with time zone)
 RETURNS integer
 LANGUAGE plpgsql
AS $function$
declare
    woken integer;
begin
    -- Writing the row has tailcar_line_up say what the job is now.
    update job
       set (status, dead_reason, finished_at) = (
               select case when is_expired then 'DEAD' else status end,
                      case when is_expired then 'EXPIRED' end,
                      case when is_expired then moment end
                 from (select enqueued_at + max_age <= moment) as age (is_expired))
     where ctid = any(array(
           select locked.ctid
             from ((select job_id
                      from tailcar_turn
                     where name is null and destination = queue and wake_at between since and moment
                     order by wake_at, place)
                   union all
                   (select job_id
                      from tailcar_turn
                     where destination = queue and group_name = name
                       and case when state <> 'waiting' then wake_at end between since and moment
                     order by case when state <> 'waiting' then wake_at end)) as turn
            cross join lateral (select ctid from job where job_id = turn.job_id and ready_at is not null
                                   for no key update skip locked) as locked
            limit most));
    get diagnostics woken = row_count;
    return woken;
end
$function$;
