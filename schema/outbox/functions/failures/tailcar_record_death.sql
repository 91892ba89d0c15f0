-- Moves a job from the outbox to job_death, whatever it has died of, and enqueues its failure job if its type declares one. The
-- caller must have locked the row `its`. A null `error` keeps the job's last one.
--
-- by_service is given only for a cancellation, and says whether the service has asked for it. Nobody misses a cancelled or a STALE
-- job, so neither counts as a failure.
CREATE OR REPLACE FUNCTION tailcar_record_death(its outbox, reason text, error text, by_service boolean DEFAULT NULL::boolean)
 RETURNS job_death
 LANGUAGE plpgsql
AS $function$
declare
    moment constant timestamptz := clock_timestamp();
    dead   job_death;
begin
    -- The insert comes first, since tailcar_line_up may run right after the delete, and must find the job.
    insert into job_death (job_id, destination, job_type, dead_reason, last_error, last_ending, enqueued_at, finished_at, dismissed_at,
                           is_cancelled_by_service, attempt_count, blocked_count, deferred_count, max_attempts, max_age,
                           awaits_max_attempts, awaits_max_age, redrive_generation, workflow_generation, turn_group, send_round, sent_at,
                           parent_id)
    values (its.job_id, its.destination, its.job_type, reason, coalesce(error, its.last_error), its.last_ending, its.enqueued_at,
            moment, case when by_service is not null then moment end, by_service is true, its.attempt_count, its.blocked_count,
            its.deferred_count, its.max_attempts, its.max_age, its.awaits_max_attempts, its.awaits_max_age, its.redrive_generation,
            its.workflow_generation, its.turn_group, its.send_round, its.sent_at, its.parent_id)
    returning * into dead;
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
        returning job_id, job_type, destination, trace_header, payload_bytes
    )
    insert into outbox (job_id, job_type, destination, trace_header, payload_bytes, is_failure_job, max_attempts, send_at)
    select *, true, (select max_attempts from tailcar_job_type where job_type = written.job_type collate "C"), now() from written;
    return dead;
end
$function$;
