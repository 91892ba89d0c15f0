-- Enqueues the failure job or the undo job for a death, if the job's type declares one and this death calls for it.
--
-- Nobody misses a cancelled or a STALE job, so neither gets a failure job. An undo job is for whatever has started and will not finish.
-- It is due once no attempt that a cancellation has interrupted can still hold its lease.
CREATE OR REPLACE FUNCTION tailcar_enqueue_failure_job(dead job_death)
 RETURNS void
 LANGUAGE plpgsql
AS $function$
declare
    failure tailcar_job_type;
    is_undo boolean;
    due_at  timestamptz;
begin
    select has_undo_job, failure_job_type into is_undo, failure.job_type from tailcar_job_type where job_type = dead.job_type;
    select * into failure from tailcar_job_type where job_type = failure.job_type;
    if not found or not (case when is_undo then tailcar_has_started(dead.job_id)
                              else dead.dead_reason <> 'STALE' and dead.dismissed_at is null
                         end) then
        return;
    elsif is_undo then
        due_at := greatest(dead.lease_until, (select max(lease_until) from job_death where parent_id = any(tailcar_family(dead.job_id))));
    end if;
    -- These inserts must neither fail nor wait, or the death would too. So the id is random, and no foreign key is filled in.
    with written as (
        insert into job (job_id, job_type, destination, payload, payload_bytes, unset_fields, trace_header, job_key, death)
        select tailcar_random_id(), failure.job_type, failure.destination, payload, payload_bytes, unset_fields, trace_header,
               'failure:' || job_id,
               jsonb_build_object('job_id', job_id, 'redrive_generation', dead.redrive_generation, 'reason', dead.dead_reason,
                                  'error', dead.last_error)
               || coalesce((select jsonb_build_object('checkpoint', checkpoint, 'job_type', dead.job_type)
                              from job_step
                             where job_id = dead.job_id), '{}')
               || case when is_undo then jsonb '{"is_undo": true}' else '{}' end
          from job
         where job_id = dead.job_id
        returning job as request, clock_timestamp() as moment, nextval('tailcar_order_seq') as place
    )
    insert into outbox select new.* from written, tailcar_outbox_row(request, moment, place, due_at, null, null, failure) as new;
end
$function$;
