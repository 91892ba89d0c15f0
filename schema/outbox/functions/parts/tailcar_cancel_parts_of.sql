-- Cancels the parts of a parent that are unfinished or hold it, with their own parts, and returns their number. with_parent says that
-- the parent is cancelled too, so that restoring it restores them.
CREATE OR REPLACE FUNCTION tailcar_cancel_parts_of(parent text, with_parent boolean)
 RETURNS bigint
 LANGUAGE plpgsql
AS $function$
declare
    cancelled text[];
begin
    cancelled := array(
        select id
          from (select job_id
                  from job
                 where parent_id = parent collate "C"
                   and (select true from job_success where (created_at, job_id) = (job.created_at, job.job_id)) is null
                   and (select dismissed_at from job_death where job_id = job.job_id) is null
                 order by job_id) as part (id)
         -- It is not the service that cancels a part, so a repeat of the part's key stays KNOWN.
         cross join tailcar_cancel(id, by_service => false)
         where outcome = 'CANCELLED');
    update job_death set is_cancelled_with_parent = true where with_parent and job_id = any(cancelled);
    return cardinality(cancelled);
end
$function$;
