-- Returns an error message if a payload is too long, and otherwise null. It may have 1 MiB as compact JSON, and 2 MiB as the text
-- that a consumer receives.
CREATE OR REPLACE FUNCTION tailcar_payload_error(payload jsonb)
 RETURNS text
 LANGUAGE plpgsql
 IMMUTABLE PARALLEL SAFE STRICT
 SET search_path TO 'pg_catalog', 'tailcar_outbox', 'pg_temp'
AS $function$
declare
    refusal constant text := 'payload is longer than 1 MiB: it has %s bytes%s; store the data and refer to it';
    written constant text := tailcar_payload_text(payload);
    bytes   integer := octet_length(written);
    bare    text;
begin
    -- The payload's text is over 2 MiB, and building it could take gigabytes. So the error reports the size of the jsonb value.
    if written is null then
        return format(refusal, pg_column_size(payload || '{}'), ' as jsonb, and over 2 MiB as text without exponents');
    end if;
    if bytes > 1048576 then
        bare := regexp_replace(written, E'"(?:[^"\\\\]|\\\\.)*"', '', 'g');
        bytes := bytes - octet_length(bare) + octet_length(
            -- The limit is on compact JSON, so what PostgreSQL has added to the text must not count. `bare` is the text without
            -- its strings, and is measured without its spaces. PostgreSQL also writes a number such as 1e300 out in full,
            -- although the writer may have sent only a few bytes. So the zeros of a very large or very small number are counted
            -- as a short exponent.
            regexp_replace(regexp_replace(replace(bare, ' ', ''),
                                          '(?<![.0-9])(?=[0-9]{17})([0-9]*[1-9])0{4,}(?:[.]0)?(?![.0-9])', E'\\1e16', 'g'),
                           '(?<![0-9])0[.]0{5,}', 'e-6', 'g'));
    end if;
    return case when bytes > 1048576 then format(refusal, bytes, '') end;
end
$function$;
