-- A payload may have 1 MiB, and 2 MiB as a consumer gets it. One that is longer than the former limit of 128 KiB is large: its job
-- records its size, so that the next migration can keep it out of batches.

alter table job add column payload_bytes integer;
comment on column job.payload_bytes is
    'The length of the payload as a consumer gets it, if that is above 128 KiB. Such a large job is never claimed in a batch. '
    'Null for all others.';
comment on column job.payload is 'The handler''s arguments. Another payload with the same id is a bug of the writer.';

-- A writer may have been granted the columns one by one.
do $$
declare
    writer regrole;
begin
    for writer in select grantee
                    from pg_attribute, aclexplode(attacl)
                   where attrelid = 'job'::regclass and attname = 'payload' and privilege_type = 'INSERT' and grantee <> 0
    loop
        execute format('grant insert (payload_bytes) on job to %s', writer);
    end loop;
end
$$;

create or replace function tailcar_payload_text(payload jsonb) returns text
language plpgsql immutable parallel safe strict
as $$
declare
    -- Of the value itself, even if it comes compressed from a table.
    stored  constant integer := pg_catalog.pg_column_size(payload || '{}');
    written text;
begin
    if stored > 16777216 then
        return null;
    end if;
    -- Twelve bytes can hold a number of 131,072 digits. The sum stops at the first that is too many.
    if stored > 512 then
        perform from (select pg_catalog.sum(pg_catalog.length(number::text)) over (rows unbounded preceding) as digits
                        from pg_catalog.jsonb_array_elements(
                                 -- Not jsonb_path_query, whose time grows with the square of the count.
                                 pg_catalog.jsonb_path_query_array(payload, 'strict $.** ? (@.type() == "number")')) as number
                     ) as so_far
          where digits > 2097152
          limit 1;
        if found then
            return null;
        end if;
    end if;
    written := payload::text;
    return case when pg_catalog.octet_length(written) <= 2097152 then written end;
end
$$;
comment on function tailcar_payload_text is
    'A payload as a consumer gets it, with spaces and without exponents; null if that is longer than 2 MiB.';

create function tailcar_payload_error(payload jsonb) returns text
language plpgsql immutable parallel safe strict
as $$
declare
    refusal constant text := 'payload is longer than 1 MiB: it has %s bytes%s; store the data and refer to it';
    written constant text := tailcar_payload_text(payload);
    bytes   integer := octet_length(written);
    bare    text;
begin
    -- Writing such a payload out could take gigabytes, so the size is that of the value itself.
    if written is null then
        return format(refusal, pg_column_size(payload || '{}'), ' as jsonb, and over 2 MiB as text without exponents');
    end if;
    if bytes > 1048576 then
        bare := regexp_replace(written, E'"(?:[^"\\\\]|\\\\.)*"', '', 'g');
        bytes := bytes - octet_length(bare) + octet_length(
            -- The zeros of a very large or very small number count as the shortest exponent that they could be.
            regexp_replace(regexp_replace(replace(bare, ' ', ''),
                                          '(?<![.0-9])(?=[0-9]{17})([0-9]*[1-9])0{4,}(?:[.]0)?(?![.0-9])', E'\\1e16', 'g'),
                           '(?<![0-9])0[.]0{5,}', 'e-6', 'g'));
    end if;
    return case when bytes > 1048576 then format(refusal, bytes, '') end;
end
$$;
comment on function tailcar_payload_error is
    'Why a payload is refused: it is longer than 1 MiB as compact JSON, or than 2 MiB as a consumer gets it. Null if neither.';

create or replace function tailcar_job_error(job_type text, payload jsonb, destination text, max_attempts integer, max_age interval)
returns text
language sql stable parallel safe
as $$
    select case
        when coalesce(job_type, '') = '' then 'job_type is missing, empty or not text'
        when destination = '' then 'destination is missing, empty or not text'
        when jsonb_typeof(payload) is distinct from 'object' then 'payload is missing or not an object'
        when max_attempts not between 1 and 999999999 then 'max_attempts is not a whole number between 1 and 999999999'
        when ceil(extract(epoch from max_age)) not between 1 and 999999999
        then 'max_age in seconds is not a whole number between 1 and 999999999'
        when not tailcar_payload_is_small(payload) then tailcar_payload_error(payload)
    end
$$;

create or replace function tailcar_enqueue_error(jobs json) returns text
language sql immutable
as $$
    select case
           when jobs is null or json_typeof(jobs) <> 'array' then 'jobs is not a JSON array of jobs'
           else (
    select format('jobs[%s]: %s', asked.position - 1, found.error)
      from json_array_elements(jobs) with ordinality as asked (job, position)
     cross join lateral (
        select 'is not an object' as error
         where json_typeof(asked.job) <> 'object'
        union all
        select format('unknown field %s', to_json(key))
          from json_object_keys(case json_typeof(asked.job) when 'object' then asked.job else '{}' end) as key
         where key not in ('job_type', 'destination', 'identity', 'payload', 'artifact', 'window',
                           'max_attempts', 'max_age_seconds', 'ordering_key', 'trace_header', 'group')
        union all
        select name || ' is missing, empty or not text'
          from unnest(array['job_type', 'destination']) as name
         where coalesce(json_typeof(asked.job -> name), '') <> 'string' or asked.job ->> name = ''
        union all
        select name || ' is missing or not an object'
          from unnest(array['identity', 'payload']) as name
         where coalesce(json_typeof(asked.job -> name), '') <> 'object'
        union all
        select error
          from tailcar_payload_error(case when octet_length((asked.job -> 'payload')::text) > 1048576
                                          then (asked.job -> 'payload')::jsonb end) as error
         where error is not null
        union all
        select name || ' is not text'
          from unnest(array['ordering_key', 'trace_header', 'group']) as name
         where json_typeof(asked.job -> name) not in ('string', 'null')
        union all
        select error from tailcar_group_error(asked.job ->> 'group') as error where error is not null
        union all
        select name || ' is not a whole number between 1 and 999999999'
          from unnest(array['max_attempts', 'max_age_seconds']) as name
         where json_typeof(asked.job -> name) <> 'null' and (asked.job -> name)::text !~ '^[1-9][0-9]{0,8}$'
        union all
        select 'artifact is not {"key": text, "offset": whole number, "length": whole number}'
         where json_typeof(asked.job -> 'artifact') <> 'null'
           and (json_typeof(asked.job -> 'artifact') <> 'object'
                or coalesce(asked.job -> 'artifact' ->> 'key', '') = ''
                or coalesce(asked.job -> 'artifact' ->> 'offset', '') !~ '^[0-9]{1,18}$'
                or coalesce(asked.job -> 'artifact' ->> 'length', '') !~ '^[1-9][0-9]{0,17}$')
        union all
        -- No reader of the job could hold a year of five digits.
        select 'window is not {"dataset": text, "start": text like 2026-03-02T15:10:00Z, "generation": whole number}'
         where json_typeof(asked.job -> 'window') <> 'null'
           and (json_typeof(asked.job -> 'window') <> 'object'
                or coalesce(asked.job -> 'window' ->> 'dataset', '') = ''
                or coalesce(asked.job -> 'window' ->> 'start', '')
                   !~ '^[0-9]{4}-[0-9]{2}-[0-9]{2}[T ].*(Z|[+-][0-9]{2}:?[0-9]{2})$'
                or coalesce(asked.job -> 'window' ->> 'generation', '') !~ '^[1-9][0-9]{0,8}$')
     ) as found
     order by asked.position
     limit 1)
           end
$$;

drop function tailcar_payload_is_too_long;

create or replace function tailcar_write_rows(
    job_id text, job_type text, destination text, payload jsonb, max_attempts integer, max_age interval, key text,
    run_at timestamptz, ordering_key text, trace_header text, group_name text) returns text
language plpgsql set enable_seqscan = off
as $$
#variable_conflict use_variable
declare
    due_at   timestamptz;
    ready_at timestamptz;
    parked   timestamptz;
    declared text;
    attempts integer;
    bytes    integer;
begin
    if group_name is null and not has_any_column_privilege('job'::regclass, 'insert') then
        if not has_function_privilege('tailcar_write_job_as_owner'::regproc, 'execute') then
            perform tailcar_refuse_writer();
        end if;
        return tailcar_write_job_as_owner($1, $2, $3, $4, $5, $6, $7, $8, $9, $10);
    end if;
    if not tailcar_payload_is_small(payload) then
        bytes := octet_length(tailcar_payload_text(payload));
        if bytes is null then
            raise invalid_parameter_value using message = tailcar_payload_error(payload);
        end if;
    end if;
    if run_at is not null then
        due_at := tailcar_due_at(run_at); -- not before, where a writer may lack the permission
    end if;
    if group_name is not null then
        ready_at := coalesce(due_at, now());
        parked := tailcar_parked();
    end if;

    if destination is null or max_attempts is null then
        -- A writer with grants of its own on the tables may lack this one, and still has to be able to enqueue.
        if has_table_privilege('tailcar_job_type'::regclass, 'select') then
            select case when destination is null then known.destination end, known.max_attempts into declared, attempts
              from tailcar_job_type as known
             where known.job_type = job_type collate "C";
        end if;
        destination := coalesce(destination, declared, job_type);
        -- Neither fewer attempts nor the type's age: no job dies sooner because its type is known.
        max_attempts := coalesce(max_attempts, greatest(attempts, 8));
    end if;

    insert into job (job_id, job_type, destination, payload, max_attempts, max_age, trace_header,
                     job_key, enqueued_at, next_attempt_at, group_name, ready_at, payload_bytes)
    values (job_id, job_type, destination, payload, max_attempts, max_age, trace_header,
            left(key, 256), coalesce(due_at, clock_timestamp()), coalesce(parked, due_at, now()), group_name, ready_at,
            case when bytes > 131072 then bytes end)
        on conflict on constraint job_pkey do nothing;
    if not found then
        -- Without a row: the janitor has just removed the job, which finished long ago.
        -- Every text here has the collation of the caller's arguments, which may come from any column.
        perform from job
          where job.job_id = job_id collate "C"
            and ((job.job_type, job.payload) <> (job_type collate "C", payload)
                 -- The type may have had another destination when the job was enqueued.
                 or job.destination <> destination collate "C" and declared is null
                 or job.dataset is not null);
        return case when found then 'CONFLICT' else 'KNOWN' end;
    end if;

    insert into outbox_event (event_id, job_id, event_type, destination, redrive_generation, body,
                              ordering_key, trace_header, created_at, next_attempt_at)
    values (tailcar_event_id(job_type, job_id, 0), job_id, job_type, destination, 0, tailcar_message(1, job_type, job_id, 0),
            ordering_key, trace_header, coalesce(due_at, now()), coalesce(parked, due_at, now()));
    return 'CREATED';
end
$$;

create or replace function tailcar_insert_jobs(jobs json) returns table (job_id text, outcome text)
language plpgsql set plan_cache_mode = force_generic_plan set enable_seqscan = off
as $$
#variable_conflict use_column
declare
    asked_ids text[];
    created   text[];
    too_long  bigint;
begin
    with asked as materialized (
        select *, tailcar_due_at(run_at) as due_at, row_number() over (partition by job_id order by place) as turn,
               case when group_name is not null then tailcar_parked() end as parked,
               case when tailcar_payload_is_small(payload) then 0 else octet_length(tailcar_payload_text(payload)) end as bytes
          from tailcar_job_rows(jobs)
    ), inserted as (
        insert into job (job_id, job_type, destination, payload, dataset, window_start, window_generation,
                         artifact_key, artifact_offset, artifact_length, max_attempts, max_age, trace_header,
                         job_key, enqueued_at, next_attempt_at, group_name, ready_at, payload_bytes)
        select job_id, job_type, destination, payload, dataset, window_start, window_generation,
               artifact_key, artifact_offset, artifact_length, max_attempts, max_age, trace_header,
               key, coalesce(due_at, clock_timestamp()), coalesce(parked, due_at, now()),
               group_name, case when group_name is not null then coalesce(due_at, now()) end,
               case when bytes > 131072 then bytes end
          from asked
         where turn = 1
         order by job_id -- so that overlapping calls do not deadlock
            on conflict (job_id) do nothing
        returning job_id
    ), announced as (
        insert into outbox_event (event_id, job_id, event_type, destination, redrive_generation, body,
                                  ordering_key, trace_header, created_at, next_attempt_at)
        select event_id, job_id, job_type, destination, 0,
               '{"version":1,"event_id":' || pg_catalog.to_json(event_id)::text
               || ',"event_type":' || pg_catalog.to_json(job_type)::text
               || ',"job_id":"' || job_id || '","redrive_generation":0}',
               ordering_key, trace_header, coalesce(due_at, now()), coalesce(parked, due_at, now())
          from asked
         cross join lateral (select tailcar_event_id(job_type, job_id, 0)) as named (event_id)
         where turn = 1
           -- Not a join, which the planner would make quadratic: it expects a single row.
           and (job_id in (select job_id from inserted)) is true
         order by case when group_name is not null then place end, job_id -- the sequence is the order in a group
    )
    select pg_catalog.array_agg(job_id order by place), array(select job_id from inserted),
           min(place) filter (where bytes is null)
      into asked_ids, created, too_long
      from asked;
    if too_long is not null then
        raise exception 'jobs[%]: %', too_long - 1, tailcar_payload_error((jobs -> (too_long::integer - 1) -> 'payload')::jsonb)
            using errcode = 'invalid_parameter_value';
    end if;
    if pg_catalog.cardinality(created) = pg_catalog.cardinality(asked_ids) then
        return query select pg_catalog.unnest(asked_ids), 'CREATED';
        return;
    end if;

    -- A separate statement, because the one above cannot see the rows it conflicted with.
    return query
    select asked.job_id,
           case when asked.turn = 1 and asked.job_id in (select pg_catalog.unnest(created)) then 'CREATED'
                -- Without a row: the janitor has just removed the job, which finished long ago.
                when (select (asked.job_type, asked.destination, asked.payload,
                              asked.dataset, asked.window_start, asked.window_generation)
                             is distinct from
                             (job.job_type, job.destination, job.payload,
                              job.dataset, job.window_start, job.window_generation)
                        from job
                       where job.job_id = asked.job_id) then 'CONFLICT'
                else 'KNOWN'
           end
      from (select *, row_number() over (partition by job_id order by place) as turn from tailcar_job_rows(jobs)) as asked
     order by asked.place;
end
$$;

do $$
declare
    name text;
begin
    foreach name in array array['tailcar_payload_error', 'tailcar_enqueue_error', 'tailcar_write_rows', 'tailcar_insert_jobs']
    loop
        execute format('alter function %I set search_path = pg_catalog, %I, pg_temp', name, current_schema());
    end loop;
end
$$;
