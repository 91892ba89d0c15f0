-- Makes the jobs and integration events DEAD whose messages can never be sent (see shared/tailcar/src/relay/burial.rs). It skips the
-- same rows as tailcar_mark_published, and returns how many have died.
CREATE OR REPLACE FUNCTION tailcar_bury(ids text[], rounds integer[], reasons text[], errors text[])
 RETURNS bigint
 LANGUAGE plpgsql
 SECURITY DEFINER
 SET enable_seqscan TO 'off'
 SET search_path TO 'pg_catalog', 'tailcar_outbox', 'pg_temp'
AS $function$
declare
    refused record;
    queue   text;
    its     outbox;
    dead    bigint := 0;
    bytes   bigint := 0;
begin
    for refused in select * from unnest(ids, rounds, reasons, errors) as asked (id, round, reason, error) loop
        update integration_event
           set status = 'DEAD', dead_reason = refused.reason, last_error = refused.error, job_id = event_id
         where event_id = refused.id and send_round = refused.round and published_at is null and dead_reason is null
        returning destination into queue;
        if found then
            -- An integration event gets a job, so that people find, redrive and dismiss it like any other.
            with stand_in as (
                insert into job (job_id, job_type, destination, payload) values (refused.id, 'tailcar-event', queue, '{}')
                    on conflict do nothing
                returning job_id, job_type, destination
            )
            insert into outbox (job_id, job_type, destination, max_attempts) select *, 1 from stand_in;
            select * into its from outbox where job_id = refused.id for update;
        else
            select * into its
              from outbox
             where job_id = refused.id and send_round = refused.round and sent_at is null and job_type <> 'tailcar-event'
               and (lease_until > now()) is not true
               for update skip locked;
        end if;
        continue when not found;

        perform tailcar_record_death(its, 'UNSENDABLE', refused.reason || ': ' || refused.error);
        dead := dead + 1;
        -- Stop after 32 MiB of large payloads, since each may have been copied into a failure job. The relay finds the rest again.
        bytes := bytes + coalesce(its.payload_bytes, 0);
        exit when bytes >= 33554432;
    end loop;
    return dead;
end
$function$;
