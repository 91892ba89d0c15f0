-- Records in relayed_at that a relay serves the lane. It is a trigger because several statements take, renew or watch a lane.
-- A worker that sends integration events takes the same lease, but must not count as a stack.
CREATE OR REPLACE FUNCTION tailcar_note_relay()
 RETURNS trigger
 LANGUAGE plpgsql
AS $function$
begin
    if new.worker_token is null or new.worker_token is not distinct from old.worker_token then
        new.relayed_at := pg_catalog.now();
    end if;
    return new;
end
$function$;
