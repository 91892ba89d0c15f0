-- Returns a digest of the types, keys and payloads in a JSON array of parts, at any depth. It ignores their order, and whatever jsonb's
-- equality ignores.
CREATE OR REPLACE FUNCTION tailcar_parts_digest(parts json)
 RETURNS bytea
 LANGUAGE plpgsql
 STABLE STRICT
AS $function$
begin
    return (
        select sha256(coalesce(string_agg(digest, '' order by digest), ''))
          from json_array_elements($1) as listed (part)
         cross join json_to_record(part) as asked (job_type text, key text, payload jsonb, parts json)
         cross join concat(jsonb_build_array(job_type, key, coalesce(payload, '{}'), encode(tailcar_parts_digest(asked.parts), 'hex'))) as request
         -- 1.0 is 1, so the zeros at the end of a fraction go. The pattern steps over strings.
         cross join sha256(convert_to(case when request !~ '\.\d*0\M' then request
                                           else regexp_replace(request, '("(?:[^"\\]|\\.)*")|(\.\d*[1-9])0+\M|\.0+\M', '\1\2', 'g')
                                      end, 'UTF8')) as digest);
end
$function$;
