-- Derives the state of a job's turn from its row in the outbox. schema/README.md lists the states.
CREATE OR REPLACE FUNCTION tailcar_turn_state(its outbox, moment timestamp with time zone)
 RETURNS text
 LANGUAGE sql
 IMMUTABLE PARALLEL SAFE
AS $function$
    select case when not its.is_parked then 'admitted'
                when greatest(its.next_attempt_at, its.enqueued_at) <= moment then 'waiting'
                -- An operator can spread a redrive over time, which gives its jobs an enqueued_at in the future. Such a
                -- job counts as retrying and not as scheduled, so that later jobs of an ordered group wait for it. So does one that sleeps.
                when its.status in ('RETRY', 'SLEEPING') or its.next_attempt_at < its.enqueued_at then 'retrying'
                else 'scheduled'
           end
$function$;
