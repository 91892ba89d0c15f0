-- Validates the parts that a caller of the documented functions has passed, and theirs. Returns a message for the first error, which
-- names the part's position, or null if it finds none. tailcar_insert_parts checks what depends on the parent.
CREATE OR REPLACE FUNCTION tailcar_parts_error(parts json, name text DEFAULT 'parts'::text, depth integer DEFAULT 1)
 RETURNS text
 LANGUAGE plpgsql
 STABLE
AS $function$
declare
    kinds constant jsonb := '{"job_type": "string", "payload": "object", "key": "string", "group": "string", "size": "number",
                              "run_at": "string", "destination": "string", "max_attempts": "number", "max_age_seconds": "number",
                              "parts": "array", "dead_parts": "string", "ignore_conflict": "boolean"}';
    part  json;
    place integer := 0;
    error text;
begin
    if json_typeof(parts) is distinct from 'array' then
        return name || ' is not a JSON array of jobs';
    end if;
    for part in select json_array_elements(parts) loop
        if json_typeof(part) <> 'object' then
            return format('%s[%s] is not an object', name, place);
        end if;
        select case when not kinds ? key then format('unknown field %s', to_json(left(key, 100)))
                    when kinds ->> key = 'number' then key || ' is not a positive whole number of at most 13 digits'
                    else format('%s is not a JSON %s', key, kinds ->> key)
               end
          into error
          from json_each(part)
         where not kinds ? key or json_typeof(value) not in (kinds ->> key, 'null')
            or json_typeof(value) = 'number' and value::text !~ '^[1-9][0-9]{0,12}$'
         limit 1;
        if error is null then
            select coalesce(tailcar_key_error(key), tailcar_group_error("group"),
                            tailcar_job_error(job_type, coalesce(payload, '{}'), destination, case when max_attempts > 1e9 then 0 else max_attempts::integer end,
                                              make_interval(secs => max_age_seconds)))
              into error
              from json_to_record(part) as asked (job_type text, payload jsonb, key text, "group" text, destination text,
                                                  max_attempts numeric, max_age_seconds double precision);
        end if;
        if error is not null then
            return format('%s[%s]: %s', name, place, error);
        -- Deeper levels are refused anyway.
        elsif json_typeof(part -> 'parts') = 'array' and depth <= 10 then
            error := tailcar_parts_error(part -> 'parts', format('%s[%s].parts', name, place), depth + 1);
            exit when error is not null;
        end if;
        place := place + 1;
    end loop;
    return error;
end
$function$;
