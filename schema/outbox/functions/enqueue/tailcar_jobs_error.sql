-- Validates a JSON array of jobs. Returns a message for the first error, which names the job's position and the field, or null if it
-- finds none. At depth 0 the jobs are those of tailcar_enqueue. Below that they are parts, and tailcar_insert_parts checks what depends
-- on their parent.
CREATE OR REPLACE FUNCTION tailcar_jobs_error(jobs json, name text, depth integer)
 RETURNS text
 LANGUAGE plpgsql
 STABLE
AS $function$
declare
    -- The JSON type of each field, or the largest value of one that is a whole number.
    fields constant jsonb :=
        '{"job_type": "string", "destination": "string", "payload": "object", "group": "string", "max_attempts": 999999999,
          "max_age_seconds": 999999999}'
        || case depth
           when 0 then jsonb '{"identity": "object", "artifact": "object", "window": "object", "ordering_key": "string",
                               "trace_header": "string"}'
           else '{"key": "string", "run_at": "string", "size": 1000000000000, "parts": "array", "dead_parts": "string",
                  "ignore_conflict": "boolean"}'
           end;
    job   json;
    place integer := 0;
    error text;
begin
    if json_typeof(jobs) is distinct from 'array' then
        return name || ' must be a JSON array of jobs';
    end if;
    for job in select json_array_elements(jobs) loop
        if json_typeof(job) <> 'object' then
            return format('%s[%s] must be an object', name, place);
        end if;
        select problem into error
          from json_each(job)
         cross join lateral (select case
                   when not fields ? key then format('unknown field %s', to_json(left(key, 100)))
                   when json_typeof(value) in (fields ->> key, 'null') then null
                   when jsonb_typeof(fields -> key) = 'string' then format('%s must be a JSON %s', key, fields ->> key)
                   when key = 'size' and value::text = '0' then null
                   when case when value::text ~ '^[1-9][0-9]{0,12}$' then value::text::jsonb > fields -> key else true end
                       then format('%s must be a whole number from %s to %s', key, (key <> 'size')::integer, fields -> key)
               end) as checked (problem)
         where problem is not null
         limit 1;
        if error is null then
            select coalesce(
                       tailcar_job_error(job_type, coalesce(payload, case when depth > 0 then jsonb '{}' end),
                                         coalesce(key, identity ->> 'key'), destination, max_attempts,
                                         make_interval(secs => max_age_seconds), "group"),
                       case when depth = 0 and destination is null then 'destination is missing'
                            when depth = 0 and identity is null then 'identity is missing'
                            when artifact is not null
                                 and (artifact ->> 'key' <> '' and artifact ->> 'offset' ~ '^[0-9]{1,18}$'
                                      and artifact ->> 'length' ~ '^[1-9][0-9]{0,17}$') is not true
                                then 'artifact must be {"key": text, "offset": whole number, "length": whole number}'
                            -- PostgreSQL would parse a year of more than four digits, but the programs that read the job could not.
                            when "window" is not null
                                 and ("window" ->> 'dataset' <> '' and "window" ->> 'generation' ~ '^[1-9][0-9]{0,8}$'
                                      and "window" ->> 'start' ~ '^[0-9]{4}-[0-9]{2}-[0-9]{2}[T ].*(Z|[+-][0-9]{2}:?[0-9]{2})$') is not true
                                then 'window must be {"dataset": text, "start": text like 2026-03-02T15:10:00Z, "generation": whole number}'
                            when not tailcar_payload_is_small(payload) then tailcar_payload_error(payload)
                       end)
              into error
              from json_to_record(job) as asked (job_type text, payload jsonb, key text, identity json, destination text, "group" text,
                                                 max_attempts integer, max_age_seconds integer, run_at timestamptz, artifact json,
                                                 "window" json);
        end if;
        if error is not null then
            return format('%s[%s]: %s', name, place, error);
        -- Deeper levels are refused anyway.
        elsif json_typeof(job -> 'parts') = 'array' and depth <= 10 then
            error := tailcar_jobs_error(job -> 'parts', format('%s[%s].parts', name, place), depth + 1);
            exit when error is not null;
        end if;
        place := place + 1;
    end loop;
    return error;
-- A run_at that is no time, for example, or a text with a NUL.
exception when data_exception then
    return format('%s[%s]: %s', name, place, sqlerrm);
end
$function$;
