-- Records the retention that is now in force because of the host `who`, and writes it into the audit log if it has changed.
CREATE OR REPLACE FUNCTION tailcar_record_retention(in_force interval, who text)
 RETURNS void
 LANGUAGE plpgsql
 SECURITY DEFINER
 SET search_path TO 'pg_catalog', 'tailcar_outbox', 'pg_temp'
AS $function$
declare
    before interval;
begin
    -- The janitor keeps the row locked while it works, so the usual call only reads it.
    if exists (select from tailcar_retention where retention = in_force and shorter_since is null) then
        return;
    end if;
    insert into tailcar_retention default values on conflict do nothing;
    select retention into before from tailcar_retention for no key update;
    update tailcar_retention set (retention, shorter_since) = (in_force, null);
    insert into operator_action (action, who, why, selection, dry_run, result)
    select 'RETENTION', who,
           format('its settings have changed the retention from %s to %s days', date_part('epoch', before) / 86400,
                  date_part('epoch', in_force) / 86400),
           '{}', false, '{"changed": ["retention"]}'
     where before <> in_force;
end
$function$;
