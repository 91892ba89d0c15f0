-- Counts a failed attempt to send the message of each given job or integration event, and delays the next one. It skips the same
-- rows as tailcar_mark_published, and returns how many it has changed.
CREATE OR REPLACE FUNCTION tailcar_postpone(ids text[], rounds integer[], delays interval[], errors text[])
 RETURNS bigint
 LANGUAGE plpgsql
 SECURITY DEFINER
 SET enable_seqscan TO 'off'
 SET search_path TO 'pg_catalog', 'tailcar_outbox', 'pg_temp'
AS $function$
declare
    postponed bigint;
begin
    with failed as (
        select * from unnest(ids, rounds, delays, errors) as failed (id, round, delay, error)
    ), of_jobs as (
        update outbox
           set send_failures = send_failures + 1, send_at = now() + delay, send_error = error
          from failed
         where job_id = any(array[id])
           and (select true
                  from outbox
                 where job_id = id and send_round = round and sent_at is null and job_type <> 'tailcar-event'
                   and (lease_until > now()) is not true
                   for no key update skip locked)
        returning true
    ), of_events as (
        update integration_event
           set attempt_count = attempt_count + 1, next_attempt_at = now() + delay, last_error = error
          from failed
         where event_id = any(array[id]) and send_round = round and published_at is null and dead_reason is null
        returning true
    )
    select (select count(*) from of_jobs) + (select count(*) from of_events) into postponed;
    return postponed;
end
$function$;
