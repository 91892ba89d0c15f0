-- Validates the argument of tailcar_enqueue. Returns a message for the first error, which names the job's position in
-- the array and the field, or null if it finds none.
CREATE OR REPLACE FUNCTION tailcar_enqueue_error(jobs json)
 RETURNS text
 LANGUAGE sql
 IMMUTABLE
 SET search_path TO 'pg_catalog', 'tailcar_outbox', 'pg_temp'
AS $function$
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
        select error
          from coalesce(tailcar_key_error(asked.job -> 'identity' ->> 'key'), tailcar_group_error(asked.job ->> 'group')) as error
         where error is not null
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
        -- The year of the window's start must have four digits. PostgreSQL would parse a longer one, but the programs that read
        -- the job could not represent it.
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
$function$;
