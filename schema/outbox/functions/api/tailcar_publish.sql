-- Writes an integration event in the caller's transaction and returns its id. A second call with the same `id` and
-- destination writes nothing, and raises an error if its content differs. See docs/events.md.
--
-- The caller passes the event's trace header in the setting tailcar.trace_header. It is not an argument, because an
-- overload with one more optional argument would make the calls of existing writers ambiguous.
CREATE OR REPLACE FUNCTION tailcar_publish(
    destination text,
    body text,
    attributes json DEFAULT NULL::json,
    ordering_key text DEFAULT NULL::text,
    id text DEFAULT NULL::text
)
 RETURNS text
 LANGUAGE plpgsql
 SECURITY DEFINER
 SET search_path TO 'pg_catalog', 'tailcar_outbox', 'pg_temp'
AS $function$
#variable_conflict use_variable
declare
    refused  constant text := '[\u0001-\u0008\u000B\u000C\u000E-\u001F\uFFFE\uFFFF]';
    trace    constant text := nullif(current_setting('tailcar.trace_header', true), '');
    texts    jsonb;
    count    bigint;
    wrong    text;
    bytes    bigint;
    event_id text := tailcar_random_id();
    known    integration_event;
    error    text;
begin
    select pg_catalog.jsonb_object_agg(key, value), count(*),
           min(key) filter (where coalesce(value, '') = '' or value ~ refused or length(key) > 256
                               or key !~* '^(?!aws\.|amazon\.|tailcar_)[a-z0-9_-]+(\.[a-z0-9_-]+)*$'),
           -- For each attribute, SQS counts the name, the value and the 6 bytes of the type name "String" towards the message's
           -- size. The 128 bytes are for the two attributes that the relay adds.
           octet_length(body) + 128 + coalesce(sum(octet_length(key) + octet_length(value) + 6), 0)
      into texts, count, wrong, bytes
      from json_each_text(case json_typeof(attributes) when 'object' then attributes end);

    error := case
        when coalesce(destination, '') = '' then 'destination is empty'
        when coalesce(body, '') = '' then 'body is empty'
        when body ~ refused
        then pg_catalog.format('body contains U+%s, which SQS refuses',
            lpad(upper(to_hex(ascii(substring(body from refused)))), 4, '0'))
        when json_typeof(attributes) <> 'object' then 'attributes is not a JSON object'
        when count > 8 then pg_catalog.format('attributes has %s fields, and may have 8', count)
        when wrong ~* '^tailcar_'
            then pg_catalog.format('the attribute %s begins with tailcar_, which Tailcar reserves', pg_catalog.to_json(wrong))
        when wrong is not null
            then pg_catalog.format('SQS refuses the name or the value of the attribute %s', pg_catalog.to_json(wrong))
        when bytes > 1048576 then pg_catalog.format('body and attributes have %s bytes, and SQS takes 1048576', bytes)
        when octet_length(id) not between 1 and 1024 then 'id is empty or has more than 1024 bytes'
        when octet_length(ordering_key) not between 1 and 1024 then 'ordering_key is empty or has more than 1024 bytes'
        when ordering_key is not null and destination not like '%.fifo'
        then pg_catalog.format('the queue %s has no order: leave out ordering_key, or use a FIFO queue, whose name ends with .fifo',
            destination)
    end;
    if error is not null then
        raise invalid_parameter_value using message = error, constraint = 'tailcar_bad_event';
    end if;

    if trace is not null then
        perform set_config('tailcar.trace_header', '', true);
    end if;
    perform tailcar_advance_sequence();
    loop
        insert into integration_event (event_id, destination, body, attributes, ordering_key, external_id, trace_header)
        values (event_id, destination, body, texts, ordering_key, id, trace)
            on conflict do nothing;
        if found then
            return event_id;
        end if;
        select * into known from integration_event as event where event.destination = destination and event.external_id = id;
        -- If the conflicting event is not found, the janitor has just deleted it, so the loop tries the insert again.
        exit when found;
    end loop;
    if (known.body, known.attributes, known.ordering_key) is distinct from (body, texts, ordering_key) then
        raise exception 'an event with the id % was published before, with other content', pg_catalog.to_json(id)
            using errcode = 'unique_violation', constraint = 'tailcar_bad_event';
    end if;
    return known.event_id;
end
$function$;
