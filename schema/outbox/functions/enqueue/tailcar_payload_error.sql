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
    bytes   constant integer := tailcar_compact_bytes(written, 1048576);
begin
    -- The payload's text is over 2 MiB, and building it could take gigabytes. So the error reports the size of the jsonb value.
    if written is null then
        return format(refusal, pg_column_size(payload || '{}'), ' as jsonb, and over 2 MiB as text without exponents');
    end if;
    return case when bytes > 1048576 then format(refusal, bytes, '') end;
end
$function$;
