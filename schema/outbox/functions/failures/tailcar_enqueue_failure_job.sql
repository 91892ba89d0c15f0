-- Enqueues the failure job of a job that has just died, if its type declares one. It is a trigger so that it covers every cause
-- of death, whichever release records it.
CREATE OR REPLACE FUNCTION tailcar_enqueue_failure_job()
 RETURNS trigger
 LANGUAGE plpgsql
 SECURITY DEFINER
 SET enable_seqscan TO 'off'
 SET search_path TO 'pg_catalog', 'tailcar_outbox', 'pg_temp'
AS $function$
begin
    -- These inserts are part of the statement that makes the job DEAD, so an error or a wait here would affect that statement too.
    -- They cannot conflict with an existing row, because the new job's id is random. They wait for no row lock, because they fill
    -- in no column that has a foreign key.
    with failure_job as (
        insert into job (job_id, job_type, destination, max_attempts, payload, payload_bytes, trace_header, job_key, death)
        select tailcar_random_id(), failure.job_type, failure.destination, failure.max_attempts, new.payload, new.payload_bytes,
               new.trace_header, 'failure:' || new.job_id,
               jsonb_build_object('job_id', new.job_id, 'redrive_generation', new.redrive_generation,
                                  'reason', new.dead_reason, 'error', new.last_error)
          from tailcar_job_type as dead
          join tailcar_job_type as failure on failure.job_type = dead.failure_job_type
         where dead.job_type = new.job_type collate "C"
        returning job_id, job_type, destination
    )
    insert into outbox_event (event_id, job_id, event_type, destination, redrive_generation, body, trace_header)
    select tailcar_event_id(job_type, job_id, 0), job_id, job_type, destination, 0, tailcar_message(1, job_type, job_id, 0),
           new.trace_header
      from failure_job;
    return null;
end
$function$;
