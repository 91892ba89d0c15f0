-- Marks the given events as PUBLISHED, and returns how many it has marked. `rounds` has the send_round that the caller
-- read with each event. That number rises whenever an event is queued to be sent again, so an event with another one is
-- skipped: marking it would undo that request. An event that is no longer NEW is skipped too.
CREATE OR REPLACE FUNCTION tailcar_mark_published(event_ids text[], rounds integer[], OUT marked bigint)
 RETURNS bigint
 LANGUAGE plpgsql
 SET enable_seqscan TO 'off'
 SET search_path TO 'pg_catalog', 'tailcar_outbox', 'pg_temp'
AS $function$
begin
    update outbox_event
       set status = 'PUBLISHED',
           published_at = now()
      from unnest(event_ids, rounds) as sent (id, round)
     where event_id = any(array[sent.id])
       and send_round = sent.round
       and published_at is null
       and dead_reason is null;
    get diagnostics marked = row_count;
end
$function$;
