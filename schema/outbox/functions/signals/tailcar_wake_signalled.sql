-- Makes those of the given jobs due that wait for a signal which has come. It waits for nobody: a job that is locked gets a new note.
CREATE OR REPLACE FUNCTION tailcar_wake_signalled(job_ids text[])
 RETURNS void
 LANGUAGE plpgsql
 STRICT
AS $function$
declare
    signalled constant text[] := array(
        select job_id
          from job_step as step
         where job_id = any(job_ids collate "C") and (select true from job_signal where (job_id, name) = (step.job_id, step.awaits))
           and (select greatest(enqueued_at, send_at) > now() from outbox where job_id = step.job_id));
    locked    text[];
begin
    locked := array(select job_id from outbox where job_id = any(signalled) and status = 'SLEEPING' for no key update skip locked);
    perform tailcar_resend(locked, array_fill(now(), array[cardinality(locked)]), 'signal');
    perform tailcar_note_signals(array(select unnest(signalled) except select unnest(locked)));
end
$function$;
