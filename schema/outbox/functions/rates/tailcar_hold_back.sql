-- Subjects jobs without a group to the rate of their destination. It parks those jobs of the given events that have never been
-- admitted, and returns the ids of their events, which the caller must not send. Since this happens just before sending,
-- enqueuing such a job need not read the limits.
CREATE OR REPLACE FUNCTION tailcar_hold_back(event_ids text[])
 RETURNS text[]
 LANGUAGE plpgsql
 SECURITY DEFINER
 SET search_path TO 'pg_catalog', 'tailcar_outbox', 'pg_temp'
 SET enable_seqscan TO 'off'
 SET plan_cache_mode TO 'force_generic_plan'
 SET lock_timeout TO '5s'
AS $function$
declare
    held    text[];
    job_ids text[];
begin
    select array_agg(event_id), array_agg(job_id) into held, job_ids
      from outbox_event as event
     where event_id = any(event_ids)
       and (select group_name is null and status in ('PENDING', 'RETRY') and job_type not in ('tailcar-event', 'tailcar-smoke')
              from job
             where job_id = event.job_id and redrive_generation = event.redrive_generation);
    if held is not null then
        perform tailcar_park_jobs(job_ids);
    end if;
    return coalesce(held, '{}');
end
$function$;
