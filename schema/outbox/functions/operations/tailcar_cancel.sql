-- Cancels a job for tailcar_cancel_job, which has the outcomes, or for an operator. Only if by_service is true is a later request
-- with the job's key a conflict (see tailcar_difference).
CREATE OR REPLACE FUNCTION tailcar_cancel(job_id text, by_service boolean, OUT outcome text, OUT was text)
 RETURNS record
 LANGUAGE plpgsql
 SECURITY DEFINER
 SET search_path TO 'pg_catalog', 'tailcar_outbox', 'pg_temp'
AS $function$
begin
    -- When an integration event dies, it gets a job of the type tailcar-event, through which an operator can redrive it. Such a
    -- job is reported as UNKNOWN, since cancelling it would not stop the relay from sending the redriven event.
    select tailcar_state(status, tailcar_due_at(enqueued_at), dead_reason, dismissed_at) into was
      from job
     where job.job_id = $1 and job_type <> 'tailcar-event'
       for no key update;
    if not found then
        outcome := 'UNKNOWN';
        return;
    end if;
    update job
       set status       = 'DEAD',
           dead_reason  = 'CANCELLED',
           last_error   = case status
                              when 'CLAIMED' then 'cancelled while it ran'
                              when 'DEAD' then 'cancelled while it was dead of ' || dead_reason || coalesce(': ' || last_error, '')
                              else last_error
                          end,
           claimed_by   = null,
           lease_until  = null,
           finished_at  = clock_timestamp(),
           dismissed_at = clock_timestamp(),
           is_cancelled_by_service = by_service
     where job.job_id = $1
       and was not in ('succeeded', 'cancelled')
       -- A job that died as STALE was obsolete, for example because a newer job replaced it. Nothing can run such a job again, so
       -- it needs no cancelling.
       and dead_reason is distinct from 'STALE'
       -- A handler cannot cancel its own job from within the job's transaction, which is about to complete it.
       and (claimed_by::text = current_setting('tailcar.claim', true)) is not true;
    outcome := case when found then 'CANCELLED' else 'FINISHED' end;
end
$function$;
