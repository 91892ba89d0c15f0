-- Turns parts into ordinary jobs, since copies have replaced them or their parent was deleted.
CREATE OR REPLACE FUNCTION tailcar_detach_parts(job_ids text[])
 RETURNS void
 LANGUAGE plpgsql
AS $function$
begin
    update job set (parent_id, part_size) = (null, null) where job_id = any(job_ids collate "C");
    update outbox set (parent_id, part_size) = (null, null) where job_id = any(job_ids collate "C");
    update job_parent set parent_id = null where job_id = any(job_ids collate "C");
    update job_death set parent_id = null where job_id = any(job_ids collate "C");
end
$function$;
