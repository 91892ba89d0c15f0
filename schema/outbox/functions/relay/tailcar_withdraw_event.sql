-- Stops an unsent integration event from being sent, and gives it a job, so that people find, redrive and dismiss it like any other.
-- The caller must record the death of that job, whose locked row this returns.
--
-- It returns nulls if there is no such event, or if `round` is given and the event has been queued again since.
CREATE OR REPLACE FUNCTION tailcar_withdraw_event(id text, round integer, reason text, error text)
 RETURNS outbox
 LANGUAGE plpgsql
AS $function$
declare
    queue text;
    its   outbox;
begin
    update integration_event
       set status = 'DEAD', dead_reason = reason, last_error = error, job_id = event_id
     where event_id = id collate "C" and send_round = coalesce(round, send_round) and published_at is null and dead_reason is null
    returning destination into queue;
    if found then
        with stand_in as (
            insert into job (job_id, job_type, destination, payload) values (id, 'tailcar-event', queue, '{}')
                on conflict do nothing
            returning job as request, clock_timestamp() as moment, nextval('tailcar_order_seq') as place
        )
        insert into outbox
        select new.* from stand_in, tailcar_outbox_row(request, moment, place, null, 1, null, awaits_max_age => false) as new;
        select * into its from outbox where job_id = id collate "C" for update;
    end if;
    return its;
end
$function$;
