-- This trigger gives an integration event with an ordering key its final number. It runs at the commit, while the writer still
-- holds its row locks. So writers that change a common row get their numbers in the order of their commits, whether they publish
-- before or after that change.
CREATE OR REPLACE FUNCTION tailcar_number_event()
 RETURNS trigger
 LANGUAGE plpgsql
 SECURITY DEFINER
 SET enable_seqscan TO 'off'
 SET search_path TO 'pg_catalog', 'tailcar_outbox', 'pg_temp'
AS $function$
begin
    update integration_event set sequence = default where event_id = new.event_id;
    return null;
end
$function$;
