-- Takes every job out of its group and removes all limits, so that parked jobs can run. Call it after a rollback to a
-- release without groups, which would never admit them. Returns how many jobs were parked.
CREATE OR REPLACE FUNCTION tailcar_forget_groups()
 RETURNS bigint
 LANGUAGE plpgsql
 SET search_path TO 'pg_catalog', 'tailcar_outbox', 'pg_temp'
AS $function$
declare
    released bigint;
begin
    -- This lock waits for all running calls of tailcar_admit, and blocks new ones until the commit.
    lock table tailcar_limit;
    set constraints job_lines_up immediate;
    with parked as (
        select job_id, ready_at from job where finished_at is null and ready_at is not null
    ), freed as (
        update job
           set group_name = null, ready_at = null, next_attempt_at = coalesce(ready_at, next_attempt_at)
         where job_id = any(array(select job_id from parked union select job_id from tailcar_turn))
        returning job_id, tailcar_event_id(job_type, job_id, redrive_generation) as event_id,
                  greatest(next_attempt_at, enqueued_at) as due
    ), announced as (
        update outbox_event as event
           set status = 'NEW', send_round = send_round + 1, published_at = null, attempt_count = 0, next_attempt_at = due
          from freed
          join parked using (job_id)
         where event.event_id = freed.event_id and dead_reason is null
    ), forgotten as (
        delete from tailcar_turn where job_id = any(array(select job_id from freed))
    )
    select count(*) into released from parked;
    delete from tailcar_limit;
    delete from tailcar_group_look;
    delete from tailcar_admission;
    delete from tailcar_group_note as note
     where not exists (select from tailcar_turn where (destination, group_name) = (note.destination, note.group_name));
    return released;
end
$function$;
