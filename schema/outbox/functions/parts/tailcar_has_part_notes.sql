-- Returns whether tailcar_admit would find a note for a parent that was written before `noted_before`.
CREATE OR REPLACE FUNCTION tailcar_has_part_notes(queue text, noted_before timestamp with time zone)
 RETURNS boolean
 LANGUAGE plpgsql
 STABLE
AS $function$
declare
    name text;
    mark tailcar_bookmark;
begin
    for name in select queue union select moved_from from job_waiting where destination = queue and moved_from is not null loop
        mark := tailcar_bookmark_of(name);
        if exists (select from tailcar_new_part_notes(mark) where noted_at < noted_before) then
            return true;
        end if;
    end loop;
    return false;
end
$function$;
