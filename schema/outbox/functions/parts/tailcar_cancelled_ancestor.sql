-- Returns `parent` if it was cancelled while it waited, or else the nearest such parent above it, or null. An unfinished part below
-- such a parent is a stray (see tailcar_cancel_strays), and must not start.
CREATE OR REPLACE FUNCTION tailcar_cancelled_ancestor(parent text)
 RETURNS text
 LANGUAGE plpgsql
 STABLE STRICT
AS $function$
declare
    id    text collate "C" := parent;
    above text collate "C";
begin
    while id is not null loop
        select (select parent_id from job where job_id = id) into above from job_waiting where job_id = id;
        if not found then
            return (select job_id from job_parent where job_id = id and released_at is null);
        end if;
        id := above;
    end loop;
    return null;
end
$function$;
