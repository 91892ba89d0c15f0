-- Returns a payload as the text that a consumer receives, in which PostgreSQL adds spaces and writes numbers out without
-- exponents. Returns null if that text is longer than 2 MiB.
CREATE OR REPLACE FUNCTION tailcar_payload_text(payload jsonb)
 RETURNS text
 LANGUAGE plpgsql
 IMMUTABLE PARALLEL SAFE STRICT
AS $function$
declare
    -- Appending '{}' makes an uncompressed copy. Otherwise a payload from a table could be measured at its compressed size.
    stored  constant integer := pg_catalog.pg_column_size(payload || '{}');
    written text;
begin
    if stored > 16777216 then
        return null;
    end if;
    -- A small payload can have a huge text, since twelve bytes of jsonb can hold a number of 131,072 digits. So the digits are
    -- added up before the text is built, and the scan stops as soon as they exceed the limit.
    if stored > 512 then
        perform from (select pg_catalog.sum(pg_catalog.length(number::text)) over (rows unbounded preceding) as digits
                        from pg_catalog.jsonb_array_elements(
                                 -- jsonb_path_query would be simpler, but its time grows with the square of the number of
                                 -- matches.
                                 pg_catalog.jsonb_path_query_array(payload, 'strict $.** ? (@.type() == "number")')) as number
                     ) as so_far
          where digits > 2097152
          limit 1;
        if found then
            return null;
        end if;
    end if;
    written := payload::text;
    return case when pg_catalog.octet_length(written) <= 2097152 then written end;
end
$function$;
