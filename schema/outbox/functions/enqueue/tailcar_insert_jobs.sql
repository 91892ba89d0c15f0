-- Inserts new jobs with their events and returns, in order, CREATED, KNOWN or CONFLICT for each. `difference` says what conflicts
-- (see tailcar_difference). A missing max_attempts or max_age comes from the job type. The caller must have validated the jobs, as
-- the libraries and tailcar_enqueue do. Other programs should call tailcar_enqueue.
CREATE OR REPLACE FUNCTION tailcar_insert_jobs(jobs json)
 RETURNS TABLE(job_id text, outcome text, difference text)
 LANGUAGE plpgsql
 SET plan_cache_mode TO 'force_generic_plan'
 SET enable_seqscan TO 'off'
 SET search_path TO 'pg_catalog', 'tailcar_outbox', 'pg_temp'
AS $function$
#variable_conflict use_column
declare
    asked_ids text[];
    created   text[];
    too_long  bigint;
begin
    with asked as materialized (
        select *, tailcar_due_at(run_at) as due_at, row_number() over (partition by job_id order by place) as turn,
               case when tailcar_payload_is_small(payload) then 0 else octet_length(tailcar_payload_text(payload)) end as bytes
          from tailcar_job_rows(jobs)
    ), kinds as materialized (
        select kind.job_type, kind.destination, declared.job_type is null as is_unknown, declared.max_attempts as type_attempts,
               declared.max_age as type_age, tailcar_limits_groups(kind.destination) as is_limited
          from (select distinct job_type, destination from asked) as kind
         cross join tailcar_declared_type(kind.job_type) as declared
    ), completed as not materialized (
        select *, case when group_name is not null or is_limited then tailcar_parked() end as parked
          from asked
          join kinds using (job_type, destination)
    ), inserted as (
        insert into job (job_id, job_type, destination, payload, dataset, window_start, window_generation,
                         artifact_key, artifact_offset, artifact_length, max_attempts, max_age,
                         awaits_max_attempts, awaits_max_age, trace_header, job_key, enqueued_at, requested_at, requested_delay,
                         next_attempt_at, group_name, ready_at, payload_bytes)
        select job_id, job_type, destination, payload, dataset, window_start, window_generation,
               artifact_key, artifact_offset, artifact_length,
               coalesce(max_attempts, type_attempts, tailcar_default_attempts()), coalesce(max_age, type_age),
               max_attempts is null and is_unknown, max_age is null and is_unknown, trace_header, key,
               coalesce(due_at, clock_timestamp()), coalesce(due_at, clock_timestamp()), due_at - clock_timestamp(),
               coalesce(parked, due_at, now()), case when parked is not null then coalesce(group_name, '') end,
               case when parked is not null then coalesce(due_at, now()) end, case when bytes > 131072 then bytes end
          from completed
         where turn = 1
         order by job_id -- so that overlapping calls do not deadlock
            on conflict (job_id) do nothing
        returning job_id
    ), announced as (
        insert into outbox_event (event_id, job_id, event_type, destination, redrive_generation, body,
                                  ordering_key, trace_header, created_at, next_attempt_at)
        select event_id, job_id, job_type, destination, 0, tailcar_message(1, job_type, job_id, 0),
               ordering_key, trace_header, coalesce(due_at, now()), coalesce(parked, due_at, now())
          from completed
         cross join lateral (select tailcar_event_id(job_type, job_id, 0)) as named (event_id)
         where turn = 1
           -- "is true" keeps the planner from turning this test into a join. It expects a single row here, and would choose a
           -- join that takes quadratic time.
           and (job_id in (select job_id from inserted)) is true
         order by place -- a group's jobs run in the order of their events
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
        return query select pg_catalog.unnest(asked_ids), 'CREATED', null::text;
        return;
    end if;

    -- The jobs that existed already are compared in a separate statement, since the snapshot of the one above may not include the
    -- rows that it conflicted with.
    return query
    with compared as materialized (
        select job_id, place, is_new,
               case when not is_new then tailcar_difference(job_id, job_type, destination, payload, group_name, run_at,
                                                            dataset, window_start, window_generation)
               end as difference
          from (select *, row_number() over (partition by job_id order by place) = 1
                          and job_id in (select pg_catalog.unnest(created)) as is_new
                  from tailcar_job_rows(jobs)) as asked
    )
    select job_id, case when is_new then 'CREATED' when difference is null then 'KNOWN' else 'CONFLICT' end, difference
      from compared
     order by place;
end
$function$;
