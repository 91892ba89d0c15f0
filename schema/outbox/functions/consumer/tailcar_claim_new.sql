-- Claims those of the given jobs that have never run and need no special treatment, which is the common case. The caller passes all
-- others to tailcar_claim_jobs, which is slower but has all the rules.
CREATE OR REPLACE FUNCTION tailcar_claim_new(queue text, job_ids text[], lease interval)
 RETURNS SETOF job
 LANGUAGE plpgsql
 SET plan_cache_mode TO 'force_generic_plan'
 SET enable_seqscan TO 'off'
 SET search_path TO 'pg_catalog', 'tailcar_outbox', 'pg_temp'
AS $function$
begin
    return query
    update job
       set status        = 'CLAIMED',
           attempt_count = 1,
           claimed_by    = tailcar_claim_token(),
           lease_until   = now() + lease
     -- The subquery locks the rows, so their physical addresses (ctid) stay valid for the update. A job that another transaction
     -- has changed since this statement began has a new address, and is skipped.
     where ctid = any(array(
           select ctid
             from job
            where job_id = any(job_ids)
              and destination = queue
              and status = 'PENDING'
              and redrive_generation = 0
              and attempt_count = 0
              and blocked_count <= 1
              and max_attempts > 1
              and payload_bytes is null
              and death is null
              and next_attempt_at <= now()
              and (max_age is null or enqueued_at + max_age > now())
              and (dataset is null
                   or ((select generation
                          from collection_window
                         where (dataset, window_start) = (job.dataset, job.window_start)) > window_generation) is not true)
              and (select true from tailcar_limits_from_type(job_type, attempt_count, max_attempts, max_age,
                                                             awaits_max_attempts, awaits_max_age)) is null
              and not exists (select from lane where destination = queue and paused_until > now())
              and case when group_name is null then (select tailcar_limits_groups(queue)) is not true
                       when (select tailcar_may_bar(queue)) then not tailcar_park_if_barred(job_id, destination, group_name)
                       else true
                  end
              for no key update skip locked))
    returning *;
end
$function$;
