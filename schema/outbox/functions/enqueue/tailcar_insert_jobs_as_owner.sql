-- Inserts jobs with their rows in the outbox. Returns for each CREATED, KNOWN if it repeats an existing job, or else what differs
-- from that job (see tailcar_difference). A null destination, max_attempts or max_age comes from the job type.
--
-- The arrays have an element for each job, and one that would have only nulls may be null. `extras` has what few jobs need: an object
-- with any of `artifact`, `window`, `unset_fields`, `parent_id` and `size`. A part without a group takes its parent's, if they
-- share a destination.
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
    -- Where each id first appears in the arrays.
    places  constant jsonb := (select jsonb_object_agg(id, place order by place desc) from unnest(job_ids) with ordinality as asked (id, place));
    created text[];
    -- For each job, whether this call has written it. Null means that it has written all.
    are_new boolean[];
begin
    with asked as (
        select id, job_types[place] as type, coalesce(destinations[place], tailcar_destination_of(job_types[place])) as queue,
               payloads[place] as payload, keys[place] as key, tailcar_due_at(run_ats[place]) as due_at, extras[place] as extra, place
          from unnest(job_ids) with ordinality as listed (id, place)
         order by id collate "C", place -- so that overlapping calls do not deadlock
    ), written as (
        insert into job (job_id, job_type, destination, payload, payload_bytes, unset_fields, job_key, group_name, ordering_key,
                         trace_header, requested_at, requested_delay, artifact_key, artifact_offset, artifact_length,
                         dataset, window_start, window_generation, parent_id, part_size, has_inherited_group)
        select id, type, queue, payload, case when not tailcar_payload_is_small(payload) then tailcar_payload_bytes(payload) end,
               extra -> 'unset_fields', left(key, 256), coalesce(group_names[place], inherited), ordering_keys[place],
               trace_headers[place], coalesce(due_at, clock_timestamp()), due_at - clock_timestamp(),
               extra #>> '{artifact, key}', (extra #>> '{artifact, offset}')::bigint, (extra #>> '{artifact, length}')::bigint,
               extra #>> '{window, dataset}', (extra #>> '{window, start}')::timestamptz, (extra #>> '{window, generation}')::integer,
               extra ->> 'parent_id', case when extra ? 'parent_id' then coalesce((extra ->> 'size')::bigint, 1) end,
               case when inherited is not null then true end
          from (select *,
                       case when group_names[place] is null and extra ? 'parent_id' then (
                            select case when parent.destination = queue collate "C" then parent.group_name end
                              from job as parent
                             where parent.job_id = (extra ->> 'parent_id') collate "C" and parent.group_name is not null)
                       end as inherited
                  from asked
                 -- It raises an error for an invalid job. That saves a pass over the payloads.
                 where tailcar_reject_job(tailcar_job_error(type, payload, key, queue, $5[place], max_ages[place], group_names[place], id))
                       is null
                offset 0) as checked
            on conflict do nothing
        returning job_id, job_type, destination, job as request, (places ->> job_id)::integer as place
    ), queued as (
        insert into outbox
        select new.*
          from (select *, clock_timestamp() as moment, nextval('tailcar_order_seq') as sequence from written order by place) as lined_up
          left join tailcar_job_type as known on known.job_type = lined_up.job_type collate "C"
          left join tailcar_limit as rule on rule.destination = lined_up.destination
         cross join tailcar_outbox_row(request, moment, lined_up.sequence, run_ats[place], $5[place], max_ages[place], known, rule) as new
         order by place -- a group's jobs run in this order
    )
    select array_agg(job_id) into created from written;
    if cardinality(created) is distinct from cardinality(job_ids) then
        are_new := array(select ((places ->> id)::integer = place and id collate "C" in (select unnest(created))) is true
                           from unnest(job_ids) with ordinality as asked (id, place)
                          order by place);
    end if;

    if extras is not null then
        if exists (select from unnest(extras) as extra
                    where (extra #>> '{artifact, offset}')::bigint < 0 or (extra #>> '{artifact, length}')::bigint <= 0
                       or (extra #>> '{window, start}')::timestamptz not between '1677-09-22Z' and '2262-04-11Z') then
            perform tailcar_reject_job('an artifact''s part or a window''s start is out of range');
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
