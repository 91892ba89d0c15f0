-- Asks for another message for each job, at its time in due_ats, or once it is admitted if it is parked. The caller must have locked
-- the jobs' rows, and may then delete their current messages. Returns how many of the jobs are unfinished. `cause` is null, or:
--
--   lost      The reconciler takes the message for lost.
--   returned  The message has reached the dead-letter queue.
--   run_now   An operator wants the job to run now, so it is also made due.
--   signal    The signal that the job waits for has come, so it is also made due.
CREATE OR REPLACE FUNCTION tailcar_resend(job_ids text[], due_ats timestamp with time zone[], cause text DEFAULT NULL::text)
 RETURNS integer
 LANGUAGE plpgsql
 SECURITY DEFINER
 SET plan_cache_mode TO 'force_generic_plan'
 SET enable_seqscan TO 'off'
 SET search_path TO 'pg_catalog', 'tailcar_outbox', 'pg_temp'
AS $function$
declare
    resent integer;
begin
    update outbox
       set send_at = case when not is_parked and job_type <> 'tailcar-event' then due_at end,
           -- A relay may have sent the job's message but not yet marked it. Raising send_round keeps that mark from undoing this.
           (sent_at, send_round, send_failures) = (null, send_round + 1, 0),
           send_error       = case when cause = 'returned' then 'its message reached the dead-letter queue' end,
           return_count     = return_count + case when cause = 'returned' then 1 else 0 end,
           requeue_count    = requeue_count + case when cause = 'lost' then 1 else 0 end,
           last_requeued_at = case when cause in ('lost', 'run_now') then now() else last_requeued_at end,
           next_attempt_at  = least(next_attempt_at, case when cause in ('run_now', 'signal') then due_at end),
           enqueued_at      = least(enqueued_at, case when cause in ('run_now', 'signal') then due_at end)
      from unnest(job_ids, due_ats) as asked (id, due_at)
     where job_id = any(array[id collate "C"]);
    get diagnostics resent = row_count;
    return resent;
end
$function$;
