-- Lets a job that was just written take the place of a part under its parent, which the caller holds. The original becomes an ordinary
-- job, so that the work is counted once.
CREATE OR REPLACE FUNCTION tailcar_replace_part(id text, copy_id text)
 RETURNS void
 LANGUAGE plpgsql
AS $function$
declare
    original job;
begin
    select * into original from job where job_id = id collate "C" and parent_id is not null for no key update;
    if not found then
        return;
    end if;
    update job set (parent_id, part_size) = (original.parent_id, original.part_size) where job_id = copy_id collate "C";
    update outbox set (parent_id, part_size) = (original.parent_id, original.part_size) where job_id = copy_id collate "C";
    perform tailcar_detach_parts(array[id]);
    update job set former_parent_id = original.parent_id where job_id = id collate "C";
    -- The trigger of job_death has taken a death out of the counts.
    perform tailcar_note_parts(original.parent_id, succeeded => -1, size_done => -original.part_size)
       from job_success
      where (created_at, job_id) = (original.created_at, original.job_id);
end
$function$;
