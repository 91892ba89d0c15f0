-- Marks events that can never be sent as DEAD, and their jobs too (see shared/tailcar/src/relay/burial.rs). It runs as its owner,
-- so that the relay needs no permission on jobs.
CREATE OR REPLACE FUNCTION tailcar_bury(event_ids text[], rounds integer[], reasons text[], errors text[], job_reason text)
 RETURNS TABLE(dead bigint, deferred bigint, jobs bigint)
 LANGUAGE plpgsql
 SECURITY DEFINER
 SET enable_seqscan TO 'off'
 SET search_path TO 'pg_catalog', 'tailcar_outbox', 'pg_temp'
AS $function$
declare
    refused record;
    event   outbox_event;
    its_job job;
    bytes   bigint := 0;
begin
    select 0, 0, 0 into dead, deferred, jobs;
    -- Jobs are locked before their events, in the same order as everywhere else, to avoid deadlocks.
    perform from job
      where job_id = any(array(select job_id from outbox_event where event_id = any(event_ids)))
      order by job_id
        for update;

    for refused in select * from unnest(event_ids, rounds, reasons, errors) as u (id, round, reason, error) loop
        select * into event from outbox_event where event_id = refused.id for no key update;
        continue when (event.status, event.send_round) is distinct from ('NEW', refused.round);

        -- An integration event has no job. It gets one, so that people find, redrive and dismiss it like any other.
        if event.job_id is null then
            event.job_id := event.event_id;
            insert into job (job_id, job_type, destination, max_attempts, payload)
            values (event.job_id, event.event_type, event.destination, 1, '{}');
        end if;
        select * into its_job from job where job_id = event.job_id and redrive_generation = event.redrive_generation;

        if its_job.lease_until > now() then
            update outbox_event set next_attempt_at = its_job.lease_until, last_error = refused.error where event_id = refused.id;
            deferred := deferred + 1;
            continue;
        end if;

        update outbox_event
           set status = 'DEAD', dead_reason = refused.reason, last_error = refused.error, job_id = event.job_id
         where event_id = refused.id;
        dead := dead + 1;

        if its_job.status not in ('SUCCEEDED', 'DEAD') then
            update job
               set status = 'DEAD',
                   dead_reason = job_reason,
                   last_error = refused.reason || ': ' || refused.error,
                   claimed_by = null,
                   lease_until = null,
                   finished_at = now()
             where job_id = event.job_id;
            jobs := jobs + 1;
            -- Stop after 32 MiB of large payloads, since each may have been copied into a failure job. The remaining events stay
            -- NEW, so the relay finds them again.
            bytes := bytes + coalesce(its_job.payload_bytes, 0);
            exit when bytes >= 33554432;
        end if;
    end loop;
    return next;
end
$function$;
