-- Enqueues a JSON array of jobs, and returns, in order, CREATED, KNOWN or CONFLICT for each. `difference` says what conflicts (see
-- tailcar_difference). The caller must have validated the JSON, as the libraries and tailcar_enqueue do. Other programs should call
-- tailcar_enqueue. Only tailcar_insert_parts, which also counts the parts, passes a `parent`.
--
-- The migrator finds an outbox of any release by this function's name.
CREATE OR REPLACE FUNCTION tailcar_insert_jobs(jobs json, parent text DEFAULT NULL::text)
 RETURNS TABLE(job_id text, outcome text, difference text)
 LANGUAGE plpgsql
 SET plan_cache_mode TO 'force_generic_plan'
 SET search_path TO 'pg_catalog', 'tailcar_outbox', 'pg_temp'
AS $function$
#variable_conflict use_column
declare
    ids     text[];
    results text[];
begin
    select array_agg(id),
           case when count(*) > 0 then tailcar_write_jobs(
               array_agg(id), array_agg(job_type), array_agg(destination), array_agg(payload), array_agg(max_attempts),
               array_agg(make_interval(secs => max_age_seconds)), array_agg(key), array_agg(run_at), array_agg(ordering_key),
               array_agg(trace_header), array_agg("group"), case when count(extra) > 0 then array_agg(extra) end)
           end
      into ids, results
      from (select coalesce(job_id, case when identity is null then tailcar_id_of_key(job_type, key) else tailcar_job_id(job_type, identity) end)
                       as id,
                   job_type, destination, coalesce(payload, '{}') as payload,
                   max_attempts, max_age_seconds, coalesce(key, identity ->> 'key') as key, run_at, ordering_key, trace_header, "group",
                   case when num_nonnulls(artifact, "window", unset_fields, parent) > 0
                        then jsonb_strip_nulls(jsonb_build_object('artifact', artifact, 'window', "window", 'unset_fields', unset_fields,
                                                                  'parent_id', parent, 'size', size))
                   end as extra
              -- The jobs are parsed one by one to save memory. json_to_recordset would keep some kilobytes for each until it had
              -- read all.
              from json_array_elements(jobs) as listed (job)
             cross join json_to_record(job) as asked (job_id text, job_type text, destination text, identity json, payload jsonb,
                                                      "window" jsonb, artifact jsonb, unset_fields jsonb, max_attempts integer,
                                                      max_age_seconds double precision, trace_header text, ordering_key text,
                                                      key text, run_at timestamptz, "group" text, size bigint)
            offset 0) as parsed;
    return query
    select id, case when result in ('CREATED', 'KNOWN') then result else 'CONFLICT' end, nullif(nullif(result, 'CREATED'), 'KNOWN')
      from unnest(ids, results) as written (id, result);
end
$function$;
