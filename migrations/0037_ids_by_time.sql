-- PostgreSQL logs a whole page when it first changes after a checkpoint, and again when vacuum removes an entry. An id
-- that is random from its first digit on costs both for itself. Ids that begin with the time share their pages.

create function tailcar_random_id() returns text
    language sql volatile
    return lpad(to_hex(floor(date_part('epoch', clock_timestamp()) / 900)::bigint % 4096), 3, '0')
           || substr(encode(sha256(uuid_send(gen_random_uuid())), 'hex'), 4);
comment on function tailcar_random_id is
    'The id of a job without a key, or of an integration event. Only three digits count quarters of an hour, so that the '
    'first few still tell jobs apart.';
comment on column job.job_id is
    'SHA-256 of the canonical JSON of its identity: the same work has the same id everywhere. Without a key, tailcar_random_id.';

create or replace function tailcar_try_enqueue_job(job_type text, payload jsonb default '{}', key text default null,
                                                   destination text default null, max_attempts integer default null,
                                                   max_age interval default null, run_at timestamptz default null,
                                                   out job_id text, out outcome text)
    language plpgsql volatile
as $$
declare
    seconds constant numeric := ceil(extract(epoch from max_age));
    error   constant text := case
        when coalesce(job_type, '') = '' then 'job_type is missing, empty or not text'
        when destination = '' then 'destination is missing, empty or not text'
        when jsonb_typeof(payload) is distinct from 'object' then 'payload is missing or not an object'
        when tailcar_payload_is_too_long(payload) then 'payload is longer than 64 KiB; store the data and refer to them'
        when max_attempts not between 1 and 999999999 then 'max_attempts is not a whole number between 1 and 999999999'
        when seconds not between 1 and 999999999 then 'max_age in seconds is not a whole number between 1 and 999999999'
    end;
begin
    if error is not null then
        raise invalid_parameter_value using message = error;
    end if;
    -- With a key, what tailcar_job_id gives for an identity of this one field; a test compares them.
    job_id := case when key is null then tailcar_random_id()
                   else encode(sha256(convert_to(
                            pg_catalog.format('{"job_type":%s,"key":%s}', pg_catalog.to_json(job_type), pg_catalog.to_json(key)),
                            'UTF8')), 'hex')
              end;
    outcome := tailcar_write_job(job_id, job_type, destination, payload, max_attempts,
                                 make_interval(secs => seconds::double precision), key, run_at, null, null);
end
$$;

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
    event_id text := tailcar_random_id();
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
    execute format('alter function tailcar_try_enqueue_job set search_path = pg_catalog, %I, pg_temp', current_schema());
    execute format('alter function tailcar_publish set search_path = pg_catalog, %I, pg_temp', current_schema());
end
$$;
