-- Inserts jobs with their rows in the outbox. Returns for each CREATED, KNOWN if it repeats an existing job, or else what differs
-- from that job (see tailcar_difference). A null max_attempts or max_age comes from the job type.
--
-- The arrays have an element for each job, and one that would have only nulls may be null. `extras` has what few jobs need: an object
-- with any of `artifact`, `window`, `unset_fields`, `parent_id` and `size`.
CREATE OR REPLACE FUNCTION tailcar_insert_jobs_as_owner(
    job_ids text[],
    job_types text[],
    destinations text[],
    payloads jsonb[],
    max_attempts integer[],
    max_ages interval[],
    keys text[],
    run_ats timestamp with time zone[],
    ordering_keys text[],
    trace_headers text[],
    group_names text[],
    extras jsonb[]
)
 RETURNS text[]
 LANGUAGE plpgsql
 SECURITY DEFINER
 SET plan_cache_mode TO 'force_generic_plan'
 SET enable_seqscan TO 'off'
 SET jit TO 'off'
 SET search_path TO 'pg_catalog', 'tailcar_outbox', 'pg_temp'
AS $function$
#variable_conflict use_column
declare
    created text[];
    -- For each job, whether this call has written it. Null means that it has written all.
    are_new boolean[];
    sizes   jsonb;
begin
    with written as (
        insert into job (job_id, job_type, destination, payload, payload_bytes, unset_fields, job_key, group_name, ordering_key,
                         trace_header, requested_at, requested_delay, artifact_key, artifact_offset, artifact_length,
                         dataset, window_start, window_generation, parent_id, part_size)
        select id, type, tailcar_checked_destination(id, type, attempts, age, queue), payload,
               case when not tailcar_payload_is_small(payload) then tailcar_payload_bytes(payload) end, extra -> 'unset_fields',
               left(key, 256), group_name, ordering_key, trace_header,
               coalesce(tailcar_due_at(run_at), clock_timestamp()), tailcar_due_at(run_at) - clock_timestamp(),
               extra #>> '{artifact, key}', (extra #>> '{artifact, offset}')::bigint, (extra #>> '{artifact, length}')::bigint,
               extra #>> '{window, dataset}', (extra #>> '{window, start}')::timestamptz, (extra #>> '{window, generation}')::integer,
               extra ->> 'parent_id', case when extra ? 'parent_id' then coalesce((extra ->> 'size')::bigint, 1) end
          from (select *
                  from unnest(job_ids, job_types, destinations, payloads, $5, max_ages, keys, run_ats, ordering_keys, trace_headers,
                              group_names, extras) with ordinality
                    as asked (id, type, queue, payload, attempts, age, key, run_at, ordering_key, trace_header, group_name, extra, place)
                 order by id collate "C", place) as sorted -- so that overlapping calls do not deadlock
            on conflict do nothing
        returning job_id, payload_bytes
    )
    select array_agg(job_id), jsonb_object_agg(job_id, payload_bytes) filter (where payload_bytes is not null)
      into created, sizes
      from written;
    if cardinality(created) is distinct from cardinality(job_ids) then
        are_new := array(select (row_number() over (partition by id order by place) = 1
                                 and id collate "C" in (select unnest(created))) is true
                           from unnest(job_ids) with ordinality as asked (id, place)
                          order by place);
    end if;

    insert into outbox (job_id, destination, job_type, ordering_key, trace_header, payload_bytes, has_window, enqueued_at,
                        max_attempts, max_age, awaits_max_attempts, awaits_max_age, turn_group, is_parked, next_attempt_at, send_at,
                        parent_id, part_size)
    select id, queue, type, ordering_key, trace_header, (sizes ->> id)::integer, extra #>> '{window, dataset}' is not null,
           greatest(run_at, clock_timestamp()),
           coalesce(attempts, known.max_attempts, tailcar_default_attempts()), coalesce(age, known.max_age),
           attempts is null and known.job_type is null, age is null and known.job_type is null,
           line.name, line.name is not null, greatest(run_at, now()), case when line.name is null then greatest(run_at, now()) end,
           extra ->> 'parent_id', case when extra ? 'parent_id' then coalesce((extra ->> 'size')::bigint, 1) end
      from unnest(job_ids, job_types, destinations, $5, max_ages, run_ats, ordering_keys, trace_headers, group_names, extras, are_new)
           with ordinality as asked (id, type, queue, attempts, age, run_at, ordering_key, trace_header, group_name, extra, is_new, place)
      left join tailcar_job_type as known on known.job_type = type collate "C"
      left join tailcar_limit as rule on rule.destination = queue collate "C"
     cross join lateral (select tailcar_turn_group(group_name, type, rule)) as line (name)
     where is_new is not false
     order by place; -- a group's jobs run in this order

    if extras is not null then
        if exists (select from unnest(extras) as extra
                    where (extra #>> '{artifact, offset}')::bigint < 0 or (extra #>> '{artifact, length}')::bigint <= 0
                       or (extra #>> '{window, start}')::timestamptz not between '1677-09-22Z' and '2262-04-11Z') then
            raise check_violation using message = 'an artifact''s part or a window''s start is out of range';
        end if;
        insert into job_artifact (job_id, artifact_key)
        select id, extra #>> '{artifact, key}'
          from unnest(job_ids, extras, are_new) as asked (id, extra, is_new)
         where is_new is not false and extra #>> '{artifact, key}' is not null;
    end if;
    if are_new is null then
        return array_fill('CREATED'::text, array[cardinality(job_ids)]);
    end if;
    return array(
        select case when is_new then 'CREATED'
                    else coalesce(tailcar_difference(id, type, queue, payload, group_name, run_at, extra #>> '{window, dataset}',
                                                     (extra #>> '{window, start}')::timestamptz,
                                                     (extra #>> '{window, generation}')::integer), 'KNOWN')
               end
          from unnest(job_ids, job_types, destinations, payloads, run_ats, group_names, extras, are_new)
            as asked (id, type, queue, payload, run_at, group_name, extra, is_new));
end
$function$;
