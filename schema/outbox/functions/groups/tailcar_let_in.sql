-- Written by `make prepare`. To change it, add a migration.

-- Makes waiting jobs and their events due, unless somebody has locked them, and returns their ids.
CREATE FUNCTION tailcar_let_in(rule tailcar_limit, job_ids text[], moment timestamp with time zone)
 RETURNS text[]
 LANGUAGE plpgsql
AS $function$
declare
    let_in text[];
begin
    with admitted as (
        update job
           set next_attempt_at = now(), ready_at = null
         where ctid = any(array(
               select ctid
                 from job
                where job_id = any(job_ids)
                  and tailcar_turn_state(status, dead_reason, dismissed_at, ready_at, enqueued_at, moment) = 'waiting'
                  for no key update skip locked))
        returning job_id, group_name, tailcar_event_id(job_type, job_id, redrive_generation) as event_id
    ), turned as (
        update tailcar_turn
           set state = 'admitted', wake_at = null, admitted_at = coalesce(admitted_at, moment)
         where job_id = any(array(select job_id from admitted))
    ), announced as (
        update outbox_event
           set status          = 'NEW',
               send_round      = send_round + 1,
               published_at    = null,
               attempt_count   = 0,
               next_attempt_at = now(),
               created_at      = now(),
               last_error      = null
         where event_id = any(array(select event_id from admitted)) and dead_reason is null
    ), counted as (
        insert into tailcar_admission as known (destination, group_name, admitted_at, jobs)
        select rule.destination, name, date_bin(period / 50, clock_timestamp(), 'epoch') + period / 50, count(*)
          from admitted
         cross join lateral (values (nullif(group_name, ''), rule.group_period), ('', rule.period)) as rate (name, period)
         where name is not null and period is not null
         group by name, period
            on conflict (destination, group_name, admitted_at) do update set jobs = known.jobs + excluded.jobs
    )
    select array(select job_id from admitted) into let_in;
    return let_in;
end
$function$;
