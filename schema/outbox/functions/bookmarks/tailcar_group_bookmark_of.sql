-- Returns the stored bookmark of a group, or no row if it has none. As in tailcar_bookmark_of, one that was edited or restored is
-- ignored. To read turns, use tailcar_catch_up, which adds the later changes.
CREATE OR REPLACE FUNCTION tailcar_group_bookmark_of(queue text, name text)
 RETURNS SETOF tailcar_group_bookmark
 LANGUAGE sql
 STABLE
AS $function$
    select (newest.bookmark).*
      from (select bookmark, xmin = taken_by::xid as is_intact
              from tailcar_group_bookmark as bookmark
             where destination = queue and group_name = name
             order by bookmark_id desc
             limit 1) as newest
     where is_intact
$function$;
