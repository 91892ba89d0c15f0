-- Returns whether the destination has a job that is running, or that may start before `horizon`. The relay needs to know, because
-- such a job may leave work for it when it ends, such as a retry to send.
--
-- is_open is false if the destination is paused until after `horizon`, or if sending to its queue has failed and is not tried again
-- until after `horizon`. Only running jobs count then.
--
-- is_for_workers says that workers run the destination's jobs. A worker wakes the relay itself for its follow-up jobs
-- and retries, so a worker's job counts only if it is in a group, shares a group's limit, or is a part.
CREATE OR REPLACE FUNCTION tailcar_has_job_in_flight(queue text, is_for_workers boolean, is_open boolean, horizon timestamp with time zone)
 RETURNS boolean
 LANGUAGE plpgsql
 STABLE
AS $function$
begin
    if is_open and (select true
                      from tailcar_turn
                     where destination = queue and state = 'admitted'
                       and (group_name not in ('', tailcar_no_group()) or not is_for_workers or (select tailcar_limits_groups(queue)))
                     order by group_name, place
                     limit 1) then
        return true;
    end if;
    -- Running jobs have no index of their own, since every claim would have to update it. So this reads unfinished jobs,
    -- including parked ones, and stops after the newest 50,000 to bound the cost.
    return (not is_for_workers or exists (select from job_waiting)) and exists (
        select
          from (select lease_until, is_parked, next_attempt_at, parent_id
                  from outbox
                 where destination = queue and enqueued_at <= now()
                 order by enqueued_at desc
                 limit 50000) as newest
         where (lease_until > now() or is_open and not is_parked and next_attempt_at <= horizon)
           and (not is_for_workers or parent_id is not null));
end
$function$;
