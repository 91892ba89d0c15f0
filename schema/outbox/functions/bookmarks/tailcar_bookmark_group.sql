-- Stores a new bookmark for a group, which records where in the index the group's live turns are, and deletes the old one.
CREATE OR REPLACE FUNCTION tailcar_bookmark_group(queue text, name text)
 RETURNS void
 LANGUAGE plpgsql
AS $function$
declare
    former constant bigint := coalesce((select bookmark_id from tailcar_group_bookmark_of(queue, name)), 0);
begin
    -- This must be a single statement, so that all ranges are read in the same snapshot that is stored as turns_seen.
    insert into tailcar_group_bookmark (destination, group_name, turns_seen, waiting, admitted, pausing, held, timed_from)
    select queue, name, pg_current_snapshot(),
           tailcar_places(queue, name, 'waiting', mark.waiting),
           tailcar_places(queue, name, 'admitted', mark.admitted),
           pauses,
           pauses + tailcar_places(queue, name, 'retrying', mark.held) + tailcar_places(queue, name, 'dead', mark.held),
           coalesce((select due_at from tailcar_timed_turns(queue, name, mark.timed_from) limit 1), 'infinity')
      from tailcar_catch_up(queue, name) as mark
     cross join tailcar_places(queue, name, 'pausing', mark.pausing) as pauses;
    delete from tailcar_group_bookmark where (destination, group_name, bookmark_id) = (queue, name, former);

    -- Readers of these two tables skip every row whose version is below the id of the group's bookmark. So the group's few live
    -- rows get a new version, which is above the new id.
    update tailcar_group_look
       set version = default
     where destination = queue and group_name = name and version >= former;
    update tailcar_admission
       set version = default
     where destination = queue and group_name = name and version >= former;
end
$function$;
