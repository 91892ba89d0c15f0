-- Moves a job from the outbox to job_death, whatever it has died of, and enqueues its failure job if its type declares one. The
-- caller must have locked the row `its`. A null `error` keeps the job's last one. tailcar_cancel_open_parts has a short cut for many jobs.
--
-- by_service is given only for a cancellation, and says whether the service has asked for it. Nobody misses a cancelled or a STALE
-- job, so neither counts as a failure.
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
    if reason = 'STALE' or by_service is not null then
        return dead;
    end if;

    if its.claimed_by is not null then
        perform tailcar_keep_failure(its, case when reason <> 'EXPIRED' then coalesce(dead.last_error, 'unknown') end);
    end if;
    -- These inserts must neither fail nor wait, or the death would too. So the id is random, and no foreign key is filled in.
    with written as (
        insert into job (job_id, job_type, destination, payload, payload_bytes, unset_fields, trace_header, job_key, death)
        select tailcar_random_id(), failure.job_type, failure.destination, payload, payload_bytes, unset_fields, trace_header,
               'failure:' || job_id,
               jsonb_build_object('job_id', job_id, 'redrive_generation', dead.redrive_generation, 'reason', reason,
                                  'error', dead.last_error)
          from tailcar_job_type as failure
          join job on job_id = its.job_id
         where failure.job_type = (select failure_job_type from tailcar_job_type where job_type = its.job_type)
        returning *
    )
    insert into outbox
    select (built).*
      from (select tailcar_outbox_row(row(written.*)::job, null, null, null, known) as built
              from written
              join tailcar_job_type as known on known.job_type = written.job_type collate "C") as new;
    return dead;
end
$function$;
