-- Decides where a job waits until the time `due`. Either its message stays in the queue and is delivered again, or the job waits in
-- the outbox: its message is deleted, and it gets another then.
--
-- The outbox is chosen if the job sleeps, if the wait is longer than a minute, or if the destination is paused or has a rate limit. But
-- the smoke test purges a queue to simulate lost messages, so its jobs wait in the outbox only during a pause.
CREATE OR REPLACE FUNCTION tailcar_waits_in_outbox(its outbox, due timestamp with time zone)
 RETURNS boolean
 LANGUAGE plpgsql
AS $function$
begin
    return exists (select from lane where destination = its.destination and paused_until > now())
        or its.job_type <> 'tailcar-smoke'
           and (its.status = 'SLEEPING' or due > clock_timestamp() + interval '1 minute'
                or exists (select from tailcar_limit where destination = its.destination and rate is not null));
end
$function$;
