-- Returns the id of the job with this type and identity. An identity is a key made of named fields: a JSON object of texts and
-- whole numbers, such as {"order": 17}.
--
-- The id is the SHA-256 of canonical JSON that has the job type first, and then the identity's fields in the order in which the
-- caller wrote them. `identity` has the type json, since jsonb would lose that order.
CREATE OR REPLACE FUNCTION tailcar_job_id(job_type text, identity json)
 RETURNS text
 LANGUAGE plpgsql
 IMMUTABLE PARALLEL SAFE STRICT
 SET search_path TO 'pg_catalog', 'pg_temp'
AS $function$
declare
    canonical text;
    error     text;
begin
    if job_type = '' then
        error := 'job_type is empty';
    elsif json_typeof(identity) <> 'object' then
        error := format('identity is %s, not an object of texts and whole numbers', json_typeof(identity));
    end if;
    if error is not null then
        perform tailcar_outbox.tailcar_reject_job(error);
    end if;

    select min(case
               when field.key = 'job_type' then 'identity names job_type; it is the first field by itself'
               when field.times > 1 then format('identity has the field %s twice', to_json(field.key))
               else format('the identity field %s is neither text nor a whole number of 64 bits', to_json(field.key))
           end)
      into error
      from (select each.key, each.value, count(*) over (partition by each.key) as times
              from json_each(identity) as each) as field
     where field.key = 'job_type' or field.times > 1
        or case json_typeof(field.value)
               when 'string' then false
               -- A number must be written as Rust writes an i64, or the two would compute different ids. That rules out -0,
               -- fractions and exponents.
               when 'number' then field.value::text !~ '^(0|-?[1-9][0-9]{0,18})$'
                               or field.value::text::numeric not between -9223372036854775808 and 9223372036854775807
               else true
           end;
    if error is not null then
        raise invalid_parameter_value using message = error, constraint = 'tailcar_bad_payload',
            detail = format('It is the identity %s of a job of type %s.', left(identity::text, 500), to_json(job_type));
    end if;

    -- to_json writes text exactly as serde_json does; a test compares them.
    select '{"job_type":' || to_json(job_type)
           || coalesce(string_agg(',' || to_json(field.key) || ':'
                                  || case json_typeof(field.value)
                                         when 'string' then to_json(field.value #>> '{}')::text
                                         else field.value::text
                                     end, '' order by field.position), '')
           || '}'
      into canonical
      from json_each(identity) with ordinality as field (key, value, position);
    return encode(sha256(convert_to(canonical, 'UTF8')), 'hex');
end
$function$;
