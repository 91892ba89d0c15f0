-- Returns the notes that have not been added to a parent's counts yet. `mark` is the bookmark of job_parent.destination.
CREATE OR REPLACE FUNCTION tailcar_notes_of(parent text, mark tailcar_bookmark)
 RETURNS SETOF job_part_note
 LANGUAGE sql
 STABLE
AS $function$
    select note.*
      from tailcar_unseen(mark.notes_seen, mark.taken_by)
     cross join lateral (select *
                           from job_part_note
                          where destination = mark.destination and parent_id = parent collate "C"
                            and noted_by between first_id and coalesce(last_id, '9223372036854775807')
                         offset 0) as note
$function$;
