-- Cancels a job for tailcar_cancel_job, which has the outcomes, or for an operator. Only if by_service is true is a later request
-- with the job's key a conflict (see tailcar_difference). An operator can also cancel an integration event that is not sent yet.
CREATE OR REPLACE FUNCTION tailcar_cancel(job_id text, by_service boolean, OUT outcome text, OUT was text)
 RETURNS record
 LANGUAGE plpgsql
 SECURITY DEFINER
 SET enable_seqscan TO 'off'
 SET search_path TO 'pg_catalog', 'tailcar_outbox', 'pg_temp'
AS $function$
declare
    id   constant text collate "C" := job_id;
    its  outbox;
    dead job_death;
    kind text;
begin
    select job_type into kind from job where job.job_id = id for no key update;
    if coalesce(kind, 'tailcar-event') = 'tailcar-event' then
        if by_service then
            outcome := 'UNKNOWN';
            return;
        end if;
        its := tailcar_withdraw_event(id, null, 'CANCELLED', 'cancelled by an operator');
        if its.job_id is null and kind is null then
            was := (select 'succeeded' from integration_event where event_id = id and published_at is not null);
            outcome := case when was is null then 'UNKNOWN' else 'FINISHED' end;
            return;
        end if;
    end if;
    outcome := 'FINISHED';

    -- A waiting parent dies by way of the outbox. If it is being released, this waits, and then finds it there.
    perform from job_waiting where job_waiting.job_id = id for update;
    if found then
        was := 'waiting';
        perform tailcar_stop_waiting(array[id]), tailcar_cancel_open_parts(array[id], with_parent => true), tailcar_note_parts(id);
    end if;
    select * into its from outbox where outbox.job_id = id for update;
    if found then
        was := coalesce(was, tailcar_state(its.status, tailcar_due_at(its.enqueued_at), null, null));
        -- A handler cannot cancel its own job from within the job's transaction, which is about to complete it.
        if (its.claimed_by::text = current_setting('tailcar.claim', true)) is not true then
            perform tailcar_record_death(its, 'CANCELLED', case when was = 'running' then 'cancelled while it ran' end, by_service);
            outcome := 'CANCELLED';
        end if;
        return;
    end if;

    -- The job has ended, and the lock on its row in job keeps it from returning to the outbox.
    select * into dead from job_death where job_death.job_id = id for no key update;
    was := case when found then tailcar_state('DEAD', null, dead.dead_reason, dead.dismissed_at) else 'succeeded' end;
    -- A job that died as STALE was obsolete, for example because a newer job replaced it. Nothing can run it again.
    if was = 'dead' and dead.dead_reason <> 'STALE' then
        update job_death
           set dead_reason  = 'CANCELLED',
               last_error   = 'cancelled while it was dead of ' || dead_reason || coalesce(': ' || last_error, ''),
               finished_at  = clock_timestamp(),
               dismissed_at = clock_timestamp(),
               is_cancelled_by_service = by_service
         where job_death.job_id = id;
        outcome := 'CANCELLED';
    end if;
end
$function$;
