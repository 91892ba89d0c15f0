-- Keeps a parent from being released or cancelled until this transaction ends. Returns false if it is not waiting for its parts.
-- Whoever adds a part, or brings one back, calls this first. Any number of transactions can hold one parent at once.
CREATE OR REPLACE FUNCTION tailcar_hold_parent(id text)
 RETURNS boolean
 LANGUAGE plpgsql
AS $function$
declare
    was_ready boolean;
begin
    select is_ready into was_ready from job_waiting where job_id = id collate "C" for key share;
    if was_ready then
        update job_waiting set is_ready = false where job_id = id collate "C";
    end if;
    return was_ready is not null;
end
$function$;
