-- Writes a change of a destination's limits into the audit log, in the name of the host whose declaration now applies. It is a
-- trigger, because both tailcar_apply_holds and the migrator change limits.
CREATE OR REPLACE FUNCTION tailcar_audit_limit()
 RETURNS trigger
 LANGUAGE plpgsql
 SECURITY DEFINER
 SET search_path TO 'pg_catalog', 'tailcar_outbox', 'pg_temp'
AS $function$
declare
    before constant text := tailcar_limit_text(old);
    after  constant text := tailcar_limit_text(new);
begin
    insert into operator_action (action, who, why, selection, dry_run, result)
    select 'LIMIT',
           coalesce((select name
                       from tailcar_hold
                       join tailcar_host using (host_id)
                      where destination = new.destination and limits ->> 'digest' = new.digest
                      order by runs desc, seen_at desc
                      limit 1), tailcar_session_name()),
           format('its pipeline has changed the limits from "%s" to "%s"', before, after),
           jsonb_build_object('destination', new.destination), false, jsonb_build_object('changed', array[new.destination])
     where before <> after;
    return null;
end
$function$;
