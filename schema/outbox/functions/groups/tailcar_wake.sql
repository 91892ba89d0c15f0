-- Wakes parked jobs whose wake_at has come: a job that has become due now waits for admission, and one that is past its max_age
-- becomes DEAD. With a `name`, it wakes only the jobs of that group that have become due.
--
-- It returns the number of jobs. It stops early once the expired jobs have 32 MiB of large payloads, since their failure jobs
-- copy those. It then returns `most`, so that the caller knows that more are left.
CREATE OR REPLACE FUNCTION tailcar_wake(queue text, name text, most integer, since timestamp with time zone, moment timestamp with time zone)
 RETURNS integer
 LANGUAGE plpgsql
AS $function$
declare
    bytes_max constant integer := 33554432;
    woken     integer;
begin
    -- For a job that has not expired, this update changes no value. It still fires the trigger job_lines_up, which
    -- gives the turn its new state.
    with written as (
        update job
           set (status, dead_reason, finished_at) = (
                   select case when is_expired then 'DEAD' else status end,
                          case when is_expired then tailcar_expiry_reason(job) end,
                          case when is_expired then moment end
                     from (select enqueued_at + max_age <= moment) as age (is_expired))
         where ctid = any(array(
               select ctid
                 from (select locked.ctid, sum(bytes) over (rows between unbounded preceding and 1 preceding) as bytes_before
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
                        cross join lateral (select ctid, case when enqueued_at + max_age <= moment then payload_bytes end as bytes
                                              from job
                                             where job_id = turn.job_id and ready_at is not null
                                               for no key update skip locked) as locked
                        limit most) as due
                where coalesce(bytes_before, 0) < bytes_max))
        returning case when status = 'DEAD' then payload_bytes end as bytes
    )
    select case when sum(bytes) >= bytes_max then most else count(*) end into woken from written;
    return woken;
end
$function$;
