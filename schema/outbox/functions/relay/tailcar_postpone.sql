-- Counts a failed attempt to send each of the given events, and delays the next one. It skips any event that is no longer NEW, or
-- whose send_round has changed since it was read.
CREATE OR REPLACE FUNCTION tailcar_postpone(event_ids text[], rounds integer[], delays interval[], errors text[], OUT postponed bigint)
 RETURNS bigint
 LANGUAGE plpgsql
 SET enable_seqscan TO 'off'
 SET search_path TO 'pg_catalog', 'tailcar_outbox', 'pg_temp'
AS $function$
begin
    update outbox_event
       set attempt_count = attempt_count + 1,
           next_attempt_at = now() + failed.delay,
           last_error = failed.error
      from unnest(event_ids, rounds, delays, errors) as failed (id, round, delay, error)
     where event_id = any(array[failed.id])
       and send_round = failed.round
       and published_at is null
       and dead_reason is null;
    get diagnostics postponed = row_count;
end
$function$;
