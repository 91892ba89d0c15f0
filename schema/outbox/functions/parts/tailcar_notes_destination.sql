-- Returns the destination under which a parent's notes are written. The counts of a released parent are frozen, so it has none, and
-- gets no note. The planner inlines this function.
CREATE OR REPLACE FUNCTION tailcar_notes_destination(parent text)
 RETURNS SETOF text
 LANGUAGE sql
 STABLE
AS $function$
    select destination
      -- The row in job_parent changes with each admission, and beside an old snapshot all its versions would be read.
      from (select coalesce((select coalesce(moved_from, destination) from job_waiting where job_id = parent collate "C"),
                            (select destination from job_parent where job_id = parent collate "C" and released_at is null))
            offset 0) as first (destination)
     where destination is not null
$function$;
