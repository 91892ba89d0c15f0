-- Returns the next events to send to a FIFO queue. For each ordering key after after_key, it returns up to ten NEW events in
-- order, and stops at the first one that has to wait. No NEW event may be due before `since` (see tailcar_raise_floor).
--
-- While an old snapshot is open, the index by key keeps every event that was sent. So unless the queue has a backlog, its keys and
-- its lowest sequence come from the index by time, and each key is read from that sequence on.
CREATE OR REPLACE FUNCTION tailcar_ordered_events(
    queue text,
    since timestamp with time zone,
    after_key text,
    max_events bigint,
    max_bytes bigint
)
 RETURNS SETOF integration_event
 LANGUAGE plpgsql
 STABLE
 SET enable_seqscan TO 'off'
 SET enable_bitmapscan TO 'off'
 SET enable_sort TO 'off'
 SET search_path TO 'pg_catalog', 'tailcar_outbox', 'pg_temp'
AS $function$
declare
    backlog     constant integer := 200;
    has_backlog boolean;
    keys        text[] collate "C";
    lowest      bigint;
    key         text collate "C" := after_key;
    event       integration_event;
begin
    select count(*) = backlog, array_agg(its_key), case when count(*) = backlog then 0 else min(sequence) end
      into has_backlog, keys, lowest
      from (select coalesce(ordering_key, event_id) as its_key, sequence
              from integration_event
             where destination = queue and status = 'NEW' and next_attempt_at >= since
             order by next_attempt_at, sequence
             limit backlog) as unsent;
    loop
        if has_backlog then
            select coalesce(ordering_key, event_id)
              into key
              from integration_event
             where destination = queue and destination like '%.fifo' and status = 'NEW' and coalesce(ordering_key, event_id) > key
             order by coalesce(ordering_key, event_id)
             limit 1;
        else
            key := (select min(later) from unnest(keys) as later where later > key);
        end if;
        exit when key is null;

        for event in
            select *
              from integration_event
             where destination = queue and destination like '%.fifo' and status = 'NEW'
               -- With a condition on sequence alone, the planner might choose the index of all events.
               and (coalesce(ordering_key, event_id), sequence) >= (key, lowest) and coalesce(ordering_key, event_id) <= key
             order by coalesce(ordering_key, event_id), sequence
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
