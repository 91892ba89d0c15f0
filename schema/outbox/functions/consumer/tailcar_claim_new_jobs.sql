-- Claims those jobs of a batch of messages that tailcar_claim_rows can. The caller passes all others to tailcar_claim_job.
CREATE OR REPLACE FUNCTION tailcar_claim_new_jobs(queue text, job_ids text[], lease interval)
 RETURNS SETOF tailcar_answer
 LANGUAGE plpgsql
 SECURITY DEFINER
 SET plan_cache_mode TO 'force_generic_plan'
 SET enable_seqscan TO 'off'
 SET search_path TO 'pg_catalog', 'tailcar_outbox', 'pg_temp'
AS $function$
declare
    places constant tid[] := array(
        select ctid
          from outbox
         where job_id = any(job_ids) and destination = queue and status = 'PENDING'
           and not exists (select from lane where destination = queue and paused_until > now())
           for no key update skip locked);
begin
    return query select * from tailcar_claim_rows(queue, places, lease, false);
end
$function$;
