-- Written by `make prepare`. To change it, add a migration.

-- Whether a payload is longer than 64 KiB as compact JSON, or than 128 KiB as a consumer gets it.
CREATE FUNCTION tailcar_payload_is_too_long(payload jsonb)
 RETURNS boolean
 LANGUAGE plpgsql
 IMMUTABLE PARALLEL SAFE STRICT
 SET search_path TO 'pg_catalog', 'tailcar_outbox', 'pg_temp'
AS $function$
declare
    written constant text := tailcar_payload_text(payload);
    bare    text;
begin
    if written is null or octet_length(written) <= 65536 then
        return written is null;
    end if;
    bare := regexp_replace(written, E'"(?:[^"\\\\]|\\\\.)*"', '', 'g');
    return octet_length(written) - octet_length(bare) + octet_length(
               -- The zeros of a very large or very small number count as the shortest exponent that they could be.
               regexp_replace(regexp_replace(replace(bare, ' ', ''),
                                             '(?<![.0-9])(?=[0-9]{17})([0-9]*[1-9])0{4,}(?:[.]0)?(?![.0-9])', E'\\1e16', 'g'),
                              '(?<![0-9])0[.]0{5,}', 'e-6', 'g')
           ) > 65536;
end
$function$;
