-- A key's events stay in order through restores and redrives.

-- A restore sets a sequence back, and logical replication does not copy it. The clock survives both.
create function tailcar_advance_sequence() returns void
    language plpgsql volatile
as $$
declare
    clock  constant bigint := extract(epoch from clock_timestamp()) * 1000000;
    -- The gap keeps the lock rare, and concurrent inserts cannot close it between the second check and setval.
    lowest constant bigint := clock - 1000000;
begin
    if (select last_value from outbox_event_sequence_seq) >= lowest then
        return;
    end if;
    begin
        -- Without the lock, the slower of two callers could set the sequence back.
        perform pg_advisory_xact_lock(hashtext('tailcar_advance_sequence'), 0);
        perform setval('outbox_event_sequence_seq', clock) from outbox_event_sequence_seq where last_value < lowest;
        -- Rolling this block back releases the lock before the caller commits. It does not undo setval.
        raise sqlstate 'TC001';
    exception
        when sqlstate 'TC001' then null;
    end;
end
$$;
comment on function tailcar_advance_sequence() is
    'Raises the sequence of events to the microseconds since 1970 if it is more than a second behind. Never lowers it.';

-- As in 0001, but for the call of tailcar_advance_sequence.
create or replace function tailcar_publish(destination text, body text, attributes json default null,
                                           ordering_key text default null, id text default null) returns text
    language plpgsql volatile security definer
as $$
#variable_conflict use_variable
declare
    refused  constant text := '[\u0001-\u0008\u000B\u000C\u000E-\u001F\uFFFE\uFFFF]';
    texts    jsonb;
    count    bigint;
    wrong    text;
    bytes    bigint;
    event_id text := encode(sha256(uuid_send(gen_random_uuid())), 'hex');
    known    outbox_event;
    error    text;
begin
    select pg_catalog.jsonb_object_agg(key, value), count(*),
           min(key) filter (where coalesce(value, '') = '' or value ~ refused or length(key) > 256
                               or key !~* '^(?!aws\.|amazon\.|tailcar_)[a-z0-9_-]+(\.[a-z0-9_-]+)*$'),
           -- SQS counts a name, its value and the type String. The relay adds two attributes with 128 bytes.
           octet_length(body) + 128 + coalesce(sum(octet_length(key) + octet_length(value) + 6), 0)
      into texts, count, wrong, bytes
      from json_each_text(case json_typeof(attributes) when 'object' then attributes end);

    error := case
        when coalesce(destination, '') = '' then 'destination is empty'
        when coalesce(body, '') = '' then 'body is empty'
        when body ~ refused
        then pg_catalog.format('body contains U+%s, which SQS refuses', lpad(upper(to_hex(ascii(substring(body from refused)))), 4, '0'))
        when json_typeof(attributes) <> 'object' then 'attributes is not a JSON object'
        when count > 8 then pg_catalog.format('attributes has %s fields, and may have 8', count)
        when wrong is not null then pg_catalog.format('SQS refuses the name or the value of the attribute %s', pg_catalog.to_json(wrong))
        when bytes > 1048576 then pg_catalog.format('body and attributes have %s bytes, and SQS takes 1048576', bytes)
        when octet_length(id) not between 1 and 1024 then 'id is empty or has more than 1024 bytes'
        when octet_length(ordering_key) not between 1 and 1024 then 'ordering_key is empty or has more than 1024 bytes'
        when ordering_key is not null and destination not like '%.fifo'
        then pg_catalog.format('the queue %s has no order: leave out ordering_key, or use a FIFO queue, whose name ends with .fifo', destination)
    end;
    if error is not null then
        raise exception '%', error using errcode = 'invalid_parameter_value';
    end if;

    perform tailcar_advance_sequence();
    loop
        insert into outbox_event (event_id, event_type, destination, redrive_generation, body, attributes, ordering_key, external_id)
        values (event_id, 'tailcar-event', destination, 0, body, texts, ordering_key, id)
            on conflict do nothing;
        if found then
            return event_id;
        end if;
        select * into known from outbox_event as event where event.destination = destination and event.external_id = id;
        -- Otherwise the janitor has just removed it.
        exit when found;
    end loop;
    if (known.body, known.attributes, known.ordering_key) is distinct from (body, texts, ordering_key) then
        raise exception 'an event with the id % was published before, with other content', pg_catalog.to_json(id)
            using errcode = 'unique_violation';
    end if;
    return known.event_id;
end
$$;

do $$
begin
    execute format('alter function tailcar_publish(text, text, json, text, text) set search_path = pg_catalog, %I, pg_temp',
                   current_schema());
end
$$;

-- An outbox is mostly analysed while no event is NEW. Then both indexes of NEW events look empty, and the planner may
-- sort a whole backlog for each key. The settings leave it only outbox_event_ordered.
create function tailcar_ordered_events(queue text, after_key text, max_events bigint, max_bytes bigint)
    returns setof outbox_event
    language plpgsql stable
    set enable_seqscan = off
    set enable_sort = off
as $$
declare
    key   text collate "C" := after_key;
    event outbox_event;
begin
    loop
        select coalesce(ordering_key, event_id)
          into key
          from outbox_event
         where destination = queue and destination like '%.fifo' and status = 'NEW' and coalesce(ordering_key, event_id) > key
         order by coalesce(ordering_key, event_id)
         limit 1;
        exit when not found;

        for event in
            select *
              from outbox_event
             where destination = queue and destination like '%.fifo' and status = 'NEW' and coalesce(ordering_key, event_id) = key
             order by sequence
             limit 10
        loop
            if event.next_attempt_at > now() then
                exit when event.attempt_count > 0;
                -- It only waits for a redrive's rate, which must not delay the key's live events.
                exit when (select next_attempt_at > now()
                             from outbox_event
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
$$;
comment on function tailcar_ordered_events(text, text, bigint, bigint) is
    'What a FIFO queue gets next: of each key after after_key its first NEW events, up to ten or to one that has to wait.';
