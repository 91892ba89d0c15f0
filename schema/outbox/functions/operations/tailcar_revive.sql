-- Moves a dead job back to the outbox in a new generation, with all of its attempts, for a redrive or a reschedule. It may run from
-- `due_at` on, and its message is sent at `send_from`. The caller must have locked the job's row in job.
--
-- A job that stands for a dead integration event gets no message of its own. The event is sent again instead. A parent that was
-- never released waits for its parts again. A part can come back only while its parent waits, which the caller checks first.
CREATE OR REPLACE FUNCTION tailcar_revive(id text, due_at timestamp with time zone, send_from timestamp with time zone)
 RETURNS void
 LANGUAGE plpgsql
 SECURITY DEFINER
 SET enable_seqscan TO 'off'
 SET search_path TO 'pg_catalog', 'tailcar_outbox', 'pg_temp'
AS $function$
declare
    parent constant text := (select parent_id from job_death where job_id = id collate "C");
begin
    if parent is not null and not tailcar_hold_parent(parent) then
        raise object_not_in_prerequisite_state using message = format('job %s is a part, and its parent no longer waits for it', id);
    end if;
    with dead as (
        delete from job_death where job_id = id collate "C" returning *
    )
    insert into outbox (job_id, destination, job_type, ordering_key, trace_header, payload_bytes, is_failure_job, has_window, created_at,
                        enqueued_at, next_attempt_at, max_attempts, max_age, awaits_max_attempts, awaits_max_age, last_ending,
                        turn_group, is_parked, send_at, send_round, redrive_generation, workflow_generation, parent_id, part_size,
                        is_parent, step)
    select dead.job_id, dead.destination, dead.job_type, ordering_key, trace_header, payload_bytes, death is not null,
           dataset is not null, created_at,
           -- Its age counts from when its message is sent: a slow redrive must not let it expire.
           send_from, due_at, max_attempts, max_age, awaits_max_attempts, awaits_max_age,
           case when last_ending = 'process' then last_ending end,
           turn_group, turn_group is not null, case when turn_group is null and dead.job_type <> 'tailcar-event' then send_from end,
           send_round + 1, redrive_generation + 1,
           -- A service such as Temporal recognises a repeated start by the workflow's id, which ends in this number. So the job gets a
           -- new one only if it has certainly started no workflow: the id belongs to a workflow with other input, or the service has
           -- refused the job's only try with it.
           case when dead_reason = 'WORKFLOW_CONFLICT'
                     or dead_reason = 'WORKFLOW_REFUSED' and attempt_count + blocked_count + deferred_count = 1
                        and workflow_generation = redrive_generation
                then redrive_generation + 1
                else workflow_generation
           end,
           job.parent_id, part_size, exists (select from job_parent where job_id = dead.job_id),
           coalesce((select step from job_step where job_id = dead.job_id), 0)
      from dead
      join job on job.job_id = id collate "C";
    if found then
        perform tailcar_restore_parts(job_id) from job_parent where job_id = id collate "C" and released_at is null;
    end if;

    update integration_event
       set (status, send_round, attempt_count, dead_reason, last_error) = ('NEW', send_round + 1, 0, null, null),
           -- tailcar_raise_floor relies on this not being in the past.
           next_attempt_at = greatest(send_from, clock_timestamp())
     where event_id = id collate "C" and (status = 'DEAD') is true;
    if not found then
        perform tailcar_record_death(outbox, 'UNSENDABLE', 'EMPTY_BODY: the event has been deleted')
           from outbox
          where job_id = id collate "C" and job_type = 'tailcar-event';
    end if;
end
$function$;
