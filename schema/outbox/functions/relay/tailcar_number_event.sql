-- This trigger gives an integration event with an ordering key its final number. It runs at the commit, while the writer still
-- holds its row locks. So writers that change a common row get their numbers in the order of their commits, whether they publish
-- before or after that change. The event is due only from now on, which tailcar_raise_floor relies on.
CREATE OR REPLACE FUNCTION tailcar_number_event()
 RETURNS trigger
 LANGUAGE plpgsql
 SECURITY DEFINER
 SET enable_seqscan TO 'off'
 SET search_path TO 'pg_catalog', 'tailcar_outbox', 'pg_temp'
AS $function$
begin
    update integration_event
       set (sequence, next_attempt_at) = (default, greatest(next_attempt_at, clock_timestamp()))
     where event_id = new.event_id;
    return null;
end
$function$;
