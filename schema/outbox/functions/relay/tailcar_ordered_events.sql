-- Returns the next events to send to a FIFO queue. For each ordering key after after_key, it returns up to ten NEW events in
-- order, and stops at the first one that has to wait.
CREATE OR REPLACE FUNCTION tailcar_ordered_events(queue text, after_key text, max_events bigint, max_bytes bigint)
 RETURNS SETOF integration_event
 LANGUAGE plpgsql
 STABLE
 SET enable_seqscan TO 'off'
 SET enable_sort TO 'off'
 SET search_path TO 'pg_catalog', 'tailcar_outbox', 'pg_temp'
AS $function$
declare
    key   text collate "C" := after_key;
    event integration_event;
begin
    loop
        select coalesce(ordering_key, event_id)
          into key
          from integration_event
         where destination = queue and destination like '%.fifo' and status = 'NEW' and coalesce(ordering_key, event_id) > key
         order by coalesce(ordering_key, event_id)
         limit 1;
        exit when not found;

        for event in
            select *
              from integration_event
             where destination = queue and destination like '%.fifo' and status = 'NEW' and coalesce(ordering_key, event_id) = key
             order by sequence
             limit 10
        loop
            if event.next_attempt_at > now() then
                exit when event.attempt_count > 0;
                -- This event has never failed, so it is in the future only because an operator's redrive has spread its
                -- events over time. If the key's newest event is due, this one is sent early, since a redrive must not
                -- hold up the newer events with the same key.
                exit when (select next_attempt_at > now()
                             from integration_event
                            where destination = queue and destination like '%.fifo' and status = 'NEW'
                              and coalesce(ordering_key, event_id) = key
                            order by sequence desc
                            limit 1);
            end if;
            return next event;
            max_events := max_events - 1;
            max_bytes := max_bytes - octet_length(event.body) - octet_length(concat(event.attributes, event.ordering_key));
            if max_events <= 0 or max_bytes <= 0 then
                return;
            end if;
        end loop;
    end loop;
end
$function$;
