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
    its     outbox;
    dead    bigint := 0;
    bytes   bigint := 0;
begin
    for refused in select * from unnest(ids, rounds, reasons, errors) as asked (id, round, reason, error) loop
        its := tailcar_withdraw_event(refused.id, refused.round, refused.reason, refused.error);
        if its.job_id is null then
            select * into its
              from outbox
             where job_id = refused.id and send_round = refused.round and sent_at is null and job_type <> 'tailcar-event'
               and (lease_until > now()) is not true
               for update skip locked;
        end if;
        continue when its.job_id is null;

        perform tailcar_record_death(its, 'UNSENDABLE', refused.reason || ': ' || refused.error);
        dead := dead + 1;
        -- Stop after 32 MiB of large payloads, since each may have been copied into a failure job. The relay finds the rest again.
        bytes := bytes + coalesce(its.payload_bytes, 0);
        exit when bytes >= 33554432;
    end loop;
    return dead;
end
$function$;
