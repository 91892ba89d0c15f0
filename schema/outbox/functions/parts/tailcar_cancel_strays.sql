-- Cancels the parts that a cancelled parent still has. Above read committed, a cancellation misses those that were added or redriven
-- after its transaction had begun. If a lock is in the way, a note asks for another try.
CREATE OR REPLACE FUNCTION tailcar_cancel_strays(id text)
 RETURNS void
 LANGUAGE plpgsql
 SET lock_timeout TO '50ms'
AS $function$
begin
    -- The update keeps the parent from being restored meanwhile, and makes a restore fail whose snapshot would miss these parts.
    update job_death set is_cancelled_with_parent = is_cancelled_with_parent where job_id = id collate "C";
    if found then
        perform tailcar_cancel_open_parts(array[id], with_parent => true);
    end if;
exception when lock_not_available then
    perform tailcar_note_parts(id);
end
$function$;
