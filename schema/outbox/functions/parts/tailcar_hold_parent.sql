-- Keeps a parent from being released or cancelled until this transaction ends. Returns false if it is not waiting for its parts.
-- Whoever adds a part, or brings one back, calls this first. Any number of transactions can hold one parent at once.
CREATE OR REPLACE FUNCTION tailcar_hold_parent(id text)
 RETURNS boolean
 LANGUAGE plpgsql
AS $function$
declare
    was_ready boolean;
begin
    -- PostgreSQL lets a new holder pass a cancellation that waits for the present ones, so overlapping holders would starve it. The
    -- cancellation has locked the row in job, which is therefore the place to queue. The rollback gives that lock up again at once.
    -- A transaction that holds a parent already does not queue, since the cancellation may be waiting for it.
    if current_setting('tailcar.holds_parent', true) is distinct from 'on' then
        begin
            perform from job where job_id = id collate "C" for share;
            raise sqlstate 'TC000';
        exception when sqlstate 'TC000' then
            perform set_config('tailcar.holds_parent', 'on', true);
        end;
    end if;
    select is_ready into was_ready from job_waiting where job_id = id collate "C" for key share;
    if was_ready then
        update job_waiting set is_ready = false where job_id = id collate "C";
    end if;
    return was_ready is not null;
end
$function$;
