-- Returns whether a job of this type, or of any if that is null, is known to have succeeded in the destination after `since`.
--
-- No index finds a type's jobs. So it searches only the jobs that finished last, and relies on the reconciler's counts for earlier
-- ones. Those counts name no destination, and are taken to be about the type's own.
CREATE OR REPLACE FUNCTION tailcar_has_succeeded(queue text, type_name text, since timestamp with time zone)
 RETURNS boolean
 LANGUAGE plpgsql
 STABLE
 SET plan_cache_mode TO 'force_generic_plan'
 SET enable_bitmapscan TO 'off'
AS $function$
begin
    return exists (select from tailcar_job_type
                     join tailcar_type_throughput using (job_type)
                    where job_type = coalesce(type_name, job_type) collate "C" and destination = queue collate "C"
                      and start > since and succeeded > 0)
        or exists (select from (select destination, job_type
                                  from job_success
                                 where finished_at > since
                                 order by finished_at desc
                                 limit 1000) as newest
                    where destination = queue collate "C" and job_type = coalesce(type_name, job_type) collate "C");
end
$function$;
