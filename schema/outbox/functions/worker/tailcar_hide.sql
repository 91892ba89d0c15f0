-- Hides each of the given events from workers, by making it due only after its entry in `waits`. It skips any event that is no
-- longer NEW, or whose send_round has changed since it was received.
CREATE OR REPLACE FUNCTION tailcar_hide(event_ids text[], rounds integer[], waits interval[], OUT hidden bigint)
 RETURNS bigint
 LANGUAGE plpgsql
 SET enable_seqscan TO 'off'
 SET search_path TO 'pg_catalog', 'tailcar_outbox', 'pg_temp'
AS $function$
begin
    update outbox_event
       set next_attempt_at = now() + received.wait
      from unnest(event_ids, rounds, waits) as received (id, round, wait)
     where event_id = any(array[received.id])
       and send_round = received.round
       and published_at is null
       and dead_reason is null;
    get diagnostics hidden = row_count;
end
$function$;
