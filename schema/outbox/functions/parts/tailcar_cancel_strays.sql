-- Cancels the parts that a cancelled parent still has. Above read committed, a cancellation misses those that were added or redriven
-- after its transaction had begun. If a lock is in the way, a note asks for another try.
CREATE OR REPLACE FUNCTION tailcar_cancel_strays(id text)
 RETURNS void
 LANGUAGE plpgsql
 SET lock_timeout TO '50ms'
AS $function$
begin
    -- With notes left, the counts that have led here are incomplete. The lock keeps the parent from being restored meanwhile.
    perform from job_death
      where job_id = id collate "C"
        and (select true from job_part_note where (destination, parent_id) = (job_death.destination, job_death.job_id) limit 1) is null
        for share;
    if found then
        perform tailcar_cancel_parts_of(id, with_parent => true);
    end if;
exception when lock_not_available then
    perform tailcar_note_parts(id);
end
$function$;
