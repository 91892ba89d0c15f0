-- Ends the wait of a job that is being claimed. If the wait has a timeout and its signal has not come, this decides that it never will.
-- Returns false, and changes nothing, while a sender's transaction is open: that sender may have been told that it is in time.
CREATE OR REPLACE FUNCTION tailcar_end_wait(id text)
 RETURNS boolean
 LANGUAGE plpgsql
AS $function$
declare
    overdue constant text := (select awaits
                                from job_step as step
                               where job_id = id collate "C" and times_out
                                 and (select true from job_signal where (job_id, name) = (step.job_id, step.awaits)) is null);
begin
    if overdue is not null then
        perform from job where job_id = id collate "C" for update skip locked;
        if not found then
            return false;
        end if;
        insert into job_signal (job_id, name) values (id, overdue) on conflict do nothing;
    end if;
    update job_step set (sleeps_in, awaits, times_out) = (null, null, false) where job_id = id collate "C";
    return true;
end
$function$;
