-- Returns the row ids of a destination's notes. It reads only the notes of transactions that the bookmark's snapshot has not
-- seen, since all others have been deleted.
CREATE OR REPLACE FUNCTION tailcar_new_notes(mark tailcar_bookmark)
 RETURNS TABLE(row_id tid)
 LANGUAGE sql
 STABLE
AS $function$
    select note.ctid
      from tailcar_unseen(mark.notes_seen, mark.taken_by)
     cross join lateral (select ctid
                           from tailcar_group_note
                          where destination = mark.destination
                            and noted_by between first_id and coalesce(last_id, '9223372036854775807')
                          order by noted_by) as note
$function$;
