-- Jobs in groups. One that may not run yet is parked: it and its event are due at a time that never comes. So it has no message,
-- and a claim finds it early. Triggers keep it so, whoever writes it. 0035 has what lets it run.

alter table job
    add column group_name text collate "C",
    add column ready_at   timestamptz;
comment on column job.group_name is
    'Null for a job that takes no turn. Empty for one without a group that has to wait for the rate of its destination.';
comment on column job.ready_at is 'Set exactly while the job is parked: what next_attempt_at would be.';

create table tailcar_turn (
    job_id      text collate "C" primary key,
    destination text collate "C" not null,
    group_name  text collate "C" not null,
    job_type    text collate "C" not null,
    place       bigint           not null,
    state       text collate "C" not null,
    enqueued_at timestamptz      not null,
    wake_at     timestamptz,
    admitted_at timestamptz
) with (autovacuum_vacuum_scale_factor = 0.01, autovacuum_vacuum_threshold = 1000, autovacuum_vacuum_cost_delay = 0);
create index tailcar_turn_in_group on tailcar_turn (destination, state, group_name, place);
create index tailcar_turn_to_wake on tailcar_turn (destination, wake_at, place) where wake_at is not null;
comment on table tailcar_turn is
    'A job in its group, for as long as it can still run. Its indexes would cost jobs without a group if they were on job.';
comment on column tailcar_turn.place is 'The sequence of its first event. It stays through redrives.';
comment on column tailcar_turn.state is 'What tailcar_turn_state says, or pausing: retrying, and its group waits with it.';
comment on column tailcar_turn.wake_at is 'When the parked job is due or, once it is, expires.';
comment on column tailcar_turn.admitted_at is 'When it was first admitted. Its age counts from then in the gauges.';

create table tailcar_group_note (
    destination text collate "C" not null,
    note_id     bigint generated always as identity,
    group_name  text collate "C" not null,
    noted_at    timestamptz not null default clock_timestamp(),
    primary key (destination, note_id)
) with (autovacuum_vacuum_scale_factor = 0, autovacuum_vacuum_threshold = 1000, autovacuum_vacuum_cost_delay = 0);
comment on table tailcar_group_note is
    'Says that a group has changed. Writers and consumers only insert here, so none waits for another.';

create function tailcar_parked() returns timestamptz
    language sql immutable parallel safe
    return timestamptz '9999-09-09 09:09:09Z';
comment on function tailcar_parked is 'The next_attempt_at of a parked job and of its event.';

create function tailcar_turn_state(status text, dead_reason text, dismissed_at timestamptz, ready_at timestamptz,
                                   enqueued_at timestamptz, moment timestamptz) returns text
    language sql immutable parallel safe
    return case when status = 'SUCCEEDED' or dead_reason = 'STALE' then null
                when dismissed_at is not null then 'left'
                when status = 'DEAD' then 'dead'
                when ready_at is null then 'admitted'
                when greatest(ready_at, enqueued_at) <= moment then 'waiting'
                -- The second is a job that waits for the rate of its redrive.
                when status = 'RETRY' or ready_at < enqueued_at then 'retrying'
                else 'scheduled'
           end;
comment on function tailcar_turn_state is 'What a job is to its group. Null if it can never run again.';

create function tailcar_park() returns trigger
    language plpgsql
as $$
begin
    if new.status not in ('PENDING', 'RETRY') then
        new.next_attempt_at := coalesce(old.ready_at, new.next_attempt_at);
        new.ready_at := null;
    elsif new.next_attempt_at = tailcar_parked() then
        new.ready_at := coalesce(new.ready_at, new.next_attempt_at);
    -- Otherwise it is being admitted, or was and stays due.
    elsif new.ready_at is not null or new.status <> old.status or new.next_attempt_at > clock_timestamp() then
        new.ready_at := new.next_attempt_at;
        new.next_attempt_at := tailcar_parked();
    end if;
    return new;
end
$$;
comment on function tailcar_park is 'Parks a job of a group that is given back, redriven or moved in time.';

create function tailcar_line_up() returns trigger
    language plpgsql security definer
    set plan_cache_mode = force_generic_plan
    set enable_seqscan = off
as $$
declare
    standing constant text := tailcar_turn_state(new.status, new.dead_reason, new.dismissed_at, new.ready_at, new.enqueued_at,
                                                 clock_timestamp());
    its_event constant text := tailcar_event_id(new.job_type, new.job_id, new.redrive_generation);
begin
    if tg_op = 'TRUNCATE' then
        delete from tailcar_turn;
        return null;
    elsif tg_op = 'DELETE' or standing is null then
        delete from tailcar_turn where job_id = old.job_id;
    else
        insert into tailcar_turn as known (job_id, destination, group_name, job_type, place, state, enqueued_at, wake_at)
        values (new.job_id, new.destination, new.group_name, new.job_type,
                coalesce((select sequence from outbox_event where event_id = its_event),
                         nextval(pg_get_serial_sequence('outbox_event', 'sequence'))),
                standing, new.enqueued_at,
                case when standing = 'waiting' then new.enqueued_at + new.max_age
                     when new.ready_at is not null then greatest(new.ready_at, new.enqueued_at)
                end)
            on conflict (job_id) do update
           set (state, enqueued_at, wake_at) = (excluded.state, excluded.enqueued_at, excluded.wake_at),
               admitted_at = case when new.status <> 'PENDING' then known.admitted_at end;
    end if;
    if found then
        insert into tailcar_group_note (destination, group_name)
        values (coalesce(new.destination, old.destination), coalesce(new.group_name, old.group_name));
    end if;

    if tg_op = 'UPDATE' and new.ready_at is not null then
        -- If it is locked, it is being sent. The consumer then finds the job early, and parks the event.
        update outbox_event
           set next_attempt_at = tailcar_parked(), send_round = send_round + 1
         where event_id = (select event_id
                             from outbox_event
                            where event_id = its_event
                              and published_at is null
                              and dead_reason is null
                              and next_attempt_at <> tailcar_parked()
                              for no key update skip locked);
    end if;
    return null;
end
$$;
comment on function tailcar_line_up is
    'Has a job''s turn and event follow the job, and leaves a note. It runs at the commit, when the event is written whoever writes it.';

-- The claim of a new job and a completion name neither column, so they do not even evaluate the condition.
create trigger job_parked before update of next_attempt_at, dead_reason on job
    for each row when (new.group_name is not null) execute function tailcar_park();
create constraint trigger job_lines_up after insert or update of next_attempt_at, dead_reason, finished_at, dismissed_at on job
    deferrable initially deferred
    for each row when (new.group_name is not null and coalesce(new.ready_at, new.finished_at) is not null)
    execute function tailcar_line_up();
create constraint trigger job_leaves_group after delete on job
    deferrable initially deferred
    for each row when (old.group_name is not null) execute function tailcar_line_up();
create trigger job_groups_truncated after truncate on job
    execute function tailcar_line_up();
-- Retention keeps a job whose event is NEW.
create constraint trigger job_died_parked after update of dead_reason on job
    deferrable initially deferred
    for each row when (old.ready_at is not null and new.dead_reason <> 'CANCELLED') execute function tailcar_delete_unsent_event();

create function tailcar_group_error(group_name text) returns text
    language sql immutable parallel safe
    return case when char_length(group_name) not between 1 and 256 then 'a group''s name must have 1 to 256 characters' end;
comment on function tailcar_group_error is 'What is wrong with the name of a group; null if nothing.';

create function tailcar_with_groups(jobs json) returns json
    language sql immutable parallel safe
    return jobs;
comment on function tailcar_with_groups is
    'Returns its argument. Writers pass their jobs through it, so that a schema which would ignore their groups refuses them.';

drop function tailcar_job_rows;
create function tailcar_job_rows(jobs json)
    returns table (job_id text, job_type text, destination text, payload jsonb, dataset text, window_start timestamptz,
                   window_generation integer, artifact_key text, artifact_offset bigint, artifact_length bigint,
                   max_attempts integer, max_age interval, trace_header text, ordering_key text, place bigint, key text,
                   run_at timestamptz, group_name text)
    language sql stable
as $$
    select coalesce(job_id, tailcar_job_id(job_type, identity)), job_type, destination, payload,
           tied_to ->> 'dataset', (tied_to ->> 'start')::timestamptz, (tied_to ->> 'generation')::integer,
           artifact ->> 'key', (artifact ->> 'offset')::bigint, (artifact ->> 'length')::bigint,
           coalesce(max_attempts, 8), make_interval(secs => max_age_seconds), trace_header, ordering_key, place,
           left(coalesce(key, identity ->> 'key'), 256), run_at, group_name
      from rows from (
               json_to_recordset(jobs) as (job_id text, job_type text, destination text, identity json, payload jsonb,
                                           "window" json, artifact json, max_attempts integer,
                                           max_age_seconds double precision, trace_header text, ordering_key text,
                                           key text, run_at timestamptz, "group" text)
           ) with ordinality
           as asked (job_id, job_type, destination, identity, payload, tied_to, artifact, max_attempts,
                     max_age_seconds, trace_header, ordering_key, key, run_at, group_name, place)
$$;
comment on function tailcar_job_rows is 'Jobs as rows, in order.';

create or replace function tailcar_insert_jobs(jobs json) returns table (job_id text, outcome text)
    language plpgsql volatile
as $$
#variable_conflict use_column
declare
    asked_ids text[];
    created   text[];
    too_long  bigint;
begin
    with asked as materialized (
        select *, tailcar_due_at(run_at) as due_at, row_number() over (partition by job_id order by place) as turn,
               case when group_name is not null then tailcar_parked() end as parked
          from tailcar_job_rows(jobs)
    ), inserted as (
        insert into job (job_id, job_type, destination, payload, dataset, window_start, window_generation,
                         artifact_key, artifact_offset, artifact_length, max_attempts, max_age, trace_header,
                         job_key, enqueued_at, next_attempt_at, group_name, ready_at)
        select job_id, job_type, destination, payload, dataset, window_start, window_generation,
               artifact_key, artifact_offset, artifact_length, max_attempts, max_age, trace_header,
               key, coalesce(due_at, clock_timestamp()), coalesce(parked, due_at, now()),
               group_name, case when group_name is not null then coalesce(due_at, now()) end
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
           min(place) filter (where tailcar_payload_text(payload) is null and payload is not null)
      into asked_ids, created, too_long
      from asked;
    if too_long is not null then
        raise exception 'jobs[%]: payload is longer than 128 KiB when its numbers are written without exponents', too_long - 1
            using errcode = 'invalid_parameter_value';
    end if;
    if pg_catalog.cardinality(created) = pg_catalog.cardinality(asked_ids) then
        return query select pg_catalog.unnest(asked_ids), 'CREATED';
        return;
    end if;

    -- A separate statement, because the one above cannot see the rows it conflicted with.
    return query
    select asked.job_id,
           case when new.job_id is not null and asked.turn = 1 then 'CREATED'
                when (asked.job_type, asked.destination, asked.payload,
                      asked.dataset, asked.window_start, asked.window_generation)
                     is distinct from
                     (job.job_type, job.destination, job.payload,
                      job.dataset, job.window_start, job.window_generation)
                     -- Without a row: the janitor has just removed the job, which finished long ago.
                     and job.job_id is not null then 'CONFLICT'
                else 'KNOWN'
           end
      from (select *, row_number() over (partition by job_id order by place) as turn from tailcar_job_rows(jobs)) as asked
      left join pg_catalog.unnest(created) as new (job_id) on new.job_id = asked.job_id
      left join job on job.job_id = asked.job_id
     order by asked.place;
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
        select 'payload is longer than 64 KiB; store the data and refer to them'
         where case when octet_length((asked.job -> 'payload')::text) > 65536
                    then tailcar_payload_is_too_long((asked.job -> 'payload')::jsonb) end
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

create function tailcar_enqueue_in_group(group_name text, job_type text, payload jsonb default '{}', key text default null,
                                         destination text default null, max_attempts integer default null,
                                         max_age interval default null, run_at timestamptz default null,
                                         out job_id text, out outcome text)
    language plpgsql volatile security definer
    set enable_seqscan = off
as $$
#variable_conflict use_variable
declare
    error constant text := tailcar_group_error(group_name);
begin
    if error is not null then
        raise invalid_parameter_value using message = error;
    end if;
    select * into job_id, outcome from tailcar_enqueue_job(job_type, payload, key, destination, max_attempts, max_age, run_at);
    if outcome = 'CREATED' and group_name is not null then
        update job
           set group_name = group_name, ready_at = job.next_attempt_at, next_attempt_at = tailcar_parked()
         where job.job_id = job_id collate "C";
    end if;
end
$$;
comment on function tailcar_enqueue_in_group is 'tailcar_enqueue_job, for a job of this group.';

do $$
declare
    name text;
begin
    foreach name in array '{tailcar_park, tailcar_line_up, tailcar_insert_jobs, tailcar_enqueue_error,
                            tailcar_enqueue_in_group}'::text[] loop
        execute format('alter function %I set search_path = pg_catalog, %I, pg_temp', name, current_schema());
    end loop;
end
$$;
revoke execute on function tailcar_line_up, tailcar_enqueue_in_group from public;
grant execute on function tailcar_enqueue_in_group to tailcar_collector, tailcar_inbox, tailcar_consumer;
grant execute on function tailcar_parked, tailcar_with_groups, tailcar_job_rows to public;
