-- Subjects jobs without a group to the rate of their destination. It parks those of the given jobs that have never been admitted,
-- and returns their ids. The caller must not send their messages. Since this happens just before sending, enqueuing such a job need
-- not read the rate.
CREATE OR REPLACE FUNCTION tailcar_hold_back(job_ids text[])
 RETURNS text[]
 LANGUAGE plpgsql
 SECURITY DEFINER
 SET search_path TO 'pg_catalog', 'tailcar_outbox', 'pg_temp'
 SET enable_seqscan TO 'off'
 SET plan_cache_mode TO 'force_generic_plan'
 SET lock_timeout TO '5s'
AS $function$
declare
    held constant text[] := (select array_agg(job_id)
                               from outbox
                              where job_id = any(job_ids) and turn_group is null and status <> 'CLAIMED'
                                and job_type not in ('tailcar-event', 'tailcar-smoke'));
begin
    if held is not null then
        perform tailcar_park_jobs(held);
    end if;
    return coalesce(held, '{}');
end
$function$;
