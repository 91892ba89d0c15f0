-- Written by `make prepare`. To change it, add a migration.

-- Deletes the events of deleted jobs. Unlike a foreign key with its index, it costs enqueuing nothing.
CREATE FUNCTION tailcar_delete_events()
 RETURNS trigger
 LANGUAGE plpgsql
 SECURITY DEFINER
 SET enable_seqscan TO 'off'
 SET search_path TO 'pg_catalog', 'tailcar_outbox', 'pg_temp'
AS $function$
begin
    if tg_op = 'TRUNCATE' then
        delete from outbox_event where job_id is not null;
    else
        delete from outbox_event
         using deleted
         where event_id = any(tailcar_event_ids(deleted.job_type, deleted.job_id, deleted.redrive_generation));
    end if;
    return null;
end
$function$;
