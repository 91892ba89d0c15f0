-- Returns whether a handler may ever have run for a job, or for one of its parts at any depth.
CREATE OR REPLACE FUNCTION tailcar_has_started(id text)
 RETURNS boolean
 LANGUAGE plpgsql
 STABLE
 SET enable_seqscan TO 'off'
 SET jit TO 'off'
 SET search_path TO 'pg_catalog', 'tailcar_outbox', 'pg_temp'
AS $function$
begin
    return exists (
        select
          from (select job_id, has_started from job where job_id = id collate "C"
                union all
                select job_id, has_started from job where parent_id = any(tailcar_family(id) collate "C")) as member
         where has_started or (select true from job_step where job_id = member.job_id)
            or (select attempt_count + blocked_count + deferred_count > 0 from tailcar_job_detail where job_id = member.job_id));
end
$function$;
