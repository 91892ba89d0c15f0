-- Admits the given jobs: it makes their messages due, and counts them towards the rates. It skips any job that is locked
-- or no longer waiting, and returns the ids of the others.
CREATE OR REPLACE FUNCTION tailcar_let_in(rule tailcar_limit, job_ids text[], moment timestamp with time zone)
 RETURNS text[]
 LANGUAGE plpgsql
AS $function$
declare
    let_in  text[];
    changes tailcar_admission[];
begin
    with admitted as (
        update outbox
           set (is_parked, next_attempt_at, send_at, send_round) = (false, now(), now(), send_round + 1)
         where ctid = any(array(
               select ctid
                 from outbox
                where job_id = any(job_ids) and tailcar_turn_state(outbox, moment) = 'waiting'
                  for no key update skip locked))
        returning job_id
    ), turned as (
        update tailcar_turn
           set state = 'admitted', wake_at = null, changed_by = default,
               admitted_at = coalesce(admitted_at, moment), let_in_at = moment,
               counted_at = tailcar_counted_at(rule.period, clock_timestamp()),
               group_counted_at = case when group_name <> '' then tailcar_counted_at(rule.group_period, clock_timestamp()) end
         where job_id = any(array(select job_id from admitted))
        returning group_name, counted_at, group_counted_at
    )
    select array(select job_id from admitted),
           array(select (rule.destination, counts.group_name, counts.admitted_at, count(*), null)::tailcar_admission
                   from turned
                  cross join tailcar_counts(group_name, counted_at, group_counted_at) as counts
                  where coalesce(rule.rate, rule.group_rate) is not null
                  group by counts.group_name, counts.admitted_at)
      into let_in, changes;
    if changes <> '{}' then
        perform tailcar_add_counts(rule.destination, changes);
    end if;
    return let_in;
end
$function$;
