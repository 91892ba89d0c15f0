-- Inserts new jobs with their events and returns, in order, CREATED, KNOWN or CONFLICT for each. The caller must have validated
-- the jobs, as the Rust library and tailcar_enqueue do. Other programs should call tailcar_enqueue.
CREATE OR REPLACE FUNCTION tailcar_insert_jobs(jobs json)
 RETURNS TABLE(job_id text, outcome text)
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
           -- "is true" keeps the planner from turning this test into a join. It expects a single row here, and would choose a
           -- join that takes quadratic time.
           and (job_id in (select job_id from inserted)) is true
         order by case when group_name is not null then place end, job_id -- a group's jobs run in the order of their events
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

    -- The jobs that existed already are compared in a separate statement, since the snapshot of the one above may not include the
    -- rows that it conflicted with.
    return query
    select asked.job_id,
           case when asked.turn = 1 and asked.job_id in (select pg_catalog.unnest(created)) then 'CREATED'
                -- Compare the request with the existing job of the same id. If that job is gone, it had finished long ago and the
                -- janitor has just deleted it. The subquery then returns null, and the outcome is KNOWN.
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
$function$;
