-- Returns a bookmark that skips nothing, so that every index is read from its start. It is not stored, and has no id.
CREATE OR REPLACE FUNCTION tailcar_blank_bookmark(queue text)
 RETURNS tailcar_bookmark
 LANGUAGE sql
 IMMUTABLE PARALLEL SAFE
AS $function$
    select (queue, null, null, null, null, '-infinity', '-infinity', '-infinity', '-infinity', '-infinity')::tailcar_bookmark
$function$;
