-- Gives a worker the oldest due events of a destination. It raises their send_round, so that an earlier receiver can no longer
-- mark them. They stay NEW, and are due again after hidden_for unless the worker marks them as PUBLISHED or hides them for
-- longer.
CREATE OR REPLACE FUNCTION tailcar_receive(queue text, most integer, hidden_for interval)
 RETURNS TABLE(event_id text, send_round integer, body text)
 LANGUAGE plpgsql
 SET enable_seqscan TO 'off'
 SET enable_bitmapscan TO 'off'
 SET search_path TO 'pg_catalog', 'tailcar_outbox', 'pg_temp'
AS $function$
#variable_conflict use_column
begin
    return query
    update outbox_event
       set send_round      = send_round + 1,
           next_attempt_at = now() + hidden_for,
           last_error      = null
     -- The subquery locks the rows, so their physical addresses (ctid) stay valid for the update. An event that another
     -- transaction has changed since this statement began has a new address, and is skipped.
     where ctid = any(array(
           select ctid
             from outbox_event
            where destination = queue
              and status = 'NEW'
              and next_attempt_at <= now()
              -- Only a relay can send an integration event.
              and event_type <> 'tailcar-event'
              and not exists (select from lane where destination = queue and paused_until > now())
            order by next_attempt_at, sequence
            limit most
              for no key update skip locked))
    returning event_id, send_round, body;
end
$function$;
