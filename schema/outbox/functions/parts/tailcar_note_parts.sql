-- Leaves a note with changes to the counts of a parent's parts. A note without any only makes tailcar_release_parents look at the
-- parent.
CREATE OR REPLACE FUNCTION tailcar_note_parts(
    parent text,
    parts bigint DEFAULT 0,
    succeeded bigint DEFAULT 0,
    dead bigint DEFAULT 0,
    holding bigint DEFAULT 0,
    cancelled bigint DEFAULT 0,
    size bigint DEFAULT 0,
    size_done bigint DEFAULT 0
)
 RETURNS void
 LANGUAGE plpgsql
AS $function$
begin
    insert into job_part_note (destination, parent_id, parts, succeeded, dead, holding, cancelled, size, size_done)
    select destination, parent, $2, $3, $4, $5, $6, $7, $8 from tailcar_notes_destination(parent) as destination;
end
$function$;
