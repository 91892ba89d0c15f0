-- Moves a parent from the outbox to job_waiting, in the transaction that has enqueued or restored it.
CREATE OR REPLACE FUNCTION tailcar_start_waiting(id text)
 RETURNS void
 LANGUAGE plpgsql
AS $function$
begin
    with moved as (
        delete from outbox where job_id = id collate "C" returning *
    )
    insert into job_waiting (job_id, destination, job_type, run_at, max_attempts, max_age, awaits_max_attempts, awaits_max_age,
                             redrive_generation, workflow_generation, send_round, moved_from)
    select job_id, destination, job_type, enqueued_at, max_attempts, max_age, awaits_max_attempts, awaits_max_age,
           redrive_generation, workflow_generation, send_round,
           nullif((select destination from job_parent where job_id = moved.job_id), destination)
      from moved;
end
$function$;
