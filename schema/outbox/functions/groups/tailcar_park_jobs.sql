-- Parks those of the given jobs that are neither running, finished nor locked, and returns their number. If a message for such a
-- job has been sent already, its consumer will find that the job is not due.
CREATE OR REPLACE FUNCTION tailcar_park_jobs(job_ids text[])
 RETURNS integer
 LANGUAGE plpgsql
AS $function$
declare
    parked integer;
begin
    update outbox
       set is_parked = true,
           -- A failure job waits only for its destination's rate. In an ordered group it would wait forever behind the dead job that
           -- it reports.
           turn_group = coalesce(turn_group, case when is_failure_job then '' else tailcar_no_group() end),
           (send_at, sent_at, send_round, send_failures, send_error) = (null, null, send_round + 1, 0, null)
     where ctid = any(array(
           select ctid
             from outbox
            where job_id = any(job_ids)
              and status <> 'CLAIMED'
              and not is_parked
              and job_type not in ('tailcar-event', 'tailcar-smoke')
              for no key update skip locked));
    get diagnostics parked = row_count;
    return parked;
end
$function$;
