-- Returns the notes for a destination's parents, as tailcar_new_notes does those for its groups.
CREATE OR REPLACE FUNCTION tailcar_new_part_notes(mark tailcar_bookmark)
 RETURNS TABLE(row_id tid, noted_at timestamp with time zone)
 LANGUAGE sql
 STABLE
AS $function$
    select note.*
      from tailcar_unseen(mark.notes_seen, mark.taken_by)
     cross join lateral (select ctid, noted_at
                           from job_part_note
                          where destination = mark.destination
                            and noted_by > '0' and noted_by between first_id and coalesce(last_id, '9223372036854775807')
                          order by noted_by) as note
$function$;
