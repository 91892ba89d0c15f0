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
    bytes     integer := 0;
    woken     integer := 0;
    job_ids   text[] := '{}';
    its       outbox;
begin
    for its in select locked.*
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
                cross join lateral (select * from outbox where job_id = turn.job_id and is_parked for no key update skip locked) as locked
                limit most
    loop
        woken := woken + 1;
        if its.enqueued_at + its.max_age <= moment then
            perform tailcar_record_death(its, tailcar_expiry_reason(its), null);
            bytes := bytes + coalesce(its.payload_bytes, 0);
            exit when bytes >= bytes_max;
        else
            job_ids := job_ids || its.job_id;
        end if;
    end loop;
    if job_ids <> '{}' then
        -- This changes no value. It fires the trigger job_lines_up, which gives each turn its new state.
        update outbox set is_parked = true where job_id = any(job_ids);
    end if;
    return case when bytes >= bytes_max then most else woken end;
end
$function$;
