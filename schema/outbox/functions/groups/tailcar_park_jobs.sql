-- Parks those of the given jobs that are neither running, finished nor locked, and returns their number. If a message for such a
-- job has been sent already, its consumer will find that the job is not due.
CREATE OR REPLACE FUNCTION tailcar_park_jobs(job_ids text[])
 RETURNS integer
 LANGUAGE plpgsql
AS $function$
declare
    parked integer;
begin
    update job
       set group_name = coalesce(group_name, ''), ready_at = next_attempt_at, next_attempt_at = tailcar_parked()
     where ctid = any(array(
           select ctid
             from job
            where job_id = any(job_ids)
              and status in ('PENDING', 'RETRY')
              and ready_at is null
              and job_type not in ('tailcar-event', 'tailcar-smoke')
              for no key update skip locked));
    get diagnostics parked = row_count;
    return parked;
end
$function$;
