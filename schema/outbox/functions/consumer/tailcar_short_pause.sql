-- Returns the rest of the destination's pause if a Lambda consumer with `time_left` should sleep through it, and otherwise null.
--
-- Lambda keeps delivering during a pause. A consumer that tried to claim those jobs would move the whole backlog to the outbox, for
-- the relay to send again seconds later. A sleeping consumer gets no further batch. But its time is billed, so it sleeps for at
-- most a quarter of its time and at most a minute, and never through an operator's pause, which may be resumed at any moment.
CREATE OR REPLACE FUNCTION tailcar_short_pause(queue text, time_left interval)
 RETURNS interval
 LANGUAGE plpgsql
 STABLE
 SET search_path TO 'pg_catalog', 'tailcar_outbox', 'pg_temp'
AS $function$
begin
    return (select paused_until - now()
              from lane
             where destination = queue collate "C"
               and paused_by is null
               and paused_until > now()
               and paused_until - now() <= time_left / 4
               and paused_until - now() <= interval '1 minute');
end
$function$;
