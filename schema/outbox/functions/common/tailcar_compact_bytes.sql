-- Returns the size of a value as compact JSON, given the text that PostgreSQL writes for it. That text is never shorter, so its own
-- size is returned if it is at most `enough`.
CREATE OR REPLACE FUNCTION tailcar_compact_bytes(written text, enough integer)
 RETURNS integer
 LANGUAGE plpgsql
 IMMUTABLE PARALLEL SAFE STRICT
AS $function$
declare
    bare text;
begin
    if octet_length(written) <= enough then
        return octet_length(written);
    end if;
    -- `bare` is the text without its strings, and is measured without its spaces. PostgreSQL also writes a number such as 1e300 out
    -- in full, although the writer may have sent only a few bytes. So the zeros of a very large or very small number are counted as a
    -- short exponent.
    bare := regexp_replace(written, E'"(?:[^"\\\\]|\\\\.)*"', '', 'g');
    return octet_length(written) - octet_length(bare) + octet_length(
        regexp_replace(regexp_replace(replace(bare, ' ', ''),
                                      '(?<![.0-9])(?=[0-9]{17})([0-9]*[1-9])0{4,}(?:[.]0)?(?![.0-9])', E'\\1e16', 'g'),
                       '(?<![0-9])0[.]0{5,}', 'e-6', 'g'));
end
$function$;
