-- Subjects jobs without a turn to the rate of their destination. Those are failure jobs, and jobs that were enqueued before their
-- writer could see the rate. It parks them and returns their ids. The caller must not send their messages.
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
