-- Returns the bookmark of a destination, or a blank one if it has none. A bookmark that was edited, or restored from a dump, no
-- longer has its writer's transaction id as its xmin, and is ignored.
CREATE OR REPLACE FUNCTION tailcar_bookmark_of(queue text)
 RETURNS tailcar_bookmark
 LANGUAGE plpgsql
 STABLE
AS $function$
declare
    mark tailcar_bookmark;
begin
    select (newest.bookmark).* into mark
      from (select bookmark, xmin = taken_by::xid as is_intact
              from tailcar_bookmark as bookmark
             where destination = queue collate "C"
             order by bookmark_id desc
             limit 1) as newest
     where is_intact;
    return case when found then mark else tailcar_blank_bookmark(queue) end;
end
$function$;
