-- If the failure job `id` is an undo job, flags its original's death, so that the original never runs again. Call it when claiming
-- that job. Returns false if the original has been redriven, or if another transaction has locked it and may be doing that.
CREATE OR REPLACE FUNCTION tailcar_begin_undo(id text)
 RETURNS boolean
 LANGUAGE plpgsql
AS $function$
declare
    original constant text collate "C" := (select death ->> 'job_id' from job where job_id = id collate "C" and death ? 'is_undo');
begin
    if original is null or (select is_undone from job_death where job_id = original) then
        return true;
    end if;
    -- Whoever revives a job locks this row first.
    perform from job where job_id = original for share skip locked;
    if not found then
        return not exists (select from job where job_id = original);
    elsif tailcar_was_redriven(id) then
        return false;
    end if;
    update job_death set is_undone = true where job_id = original;
    return true;
end
$function$;
