-- Moves a job from the outbox to job_death, whatever it has died of, and enqueues its failure job or undo job if that is called
-- for. The caller must have locked the row `its`. A null `error` keeps the job's last one.
-- tailcar_cancel_open_parts has a short cut for many jobs.
--
-- by_service is given only for a cancellation, and says whether the service has asked for it.
CREATE OR REPLACE FUNCTION tailcar_record_death(its outbox, reason text, error text, by_service boolean DEFAULT NULL::boolean)
 RETURNS job_death
 LANGUAGE plpgsql
AS $function$
declare
    dead constant job_death := tailcar_death_of(its, reason, error, by_service, false, clock_timestamp());
begin
    -- The insert comes first, since tailcar_line_up may run right after the delete, and must find the job.
    insert into job_death select (dead).*;
    delete from outbox where job_id = its.job_id;
    if its.claimed_by is not null and reason <> 'STALE' and by_service is null then
        perform tailcar_keep_failure(its, case when reason <> 'EXPIRED' then coalesce(dead.last_error, 'unknown') end);
    end if;
    perform tailcar_enqueue_failure_job(dead);
    return dead;
end
$function$;
