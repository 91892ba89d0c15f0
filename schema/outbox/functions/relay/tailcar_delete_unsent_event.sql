-- Deletes the unsent event of a job that was cancelled, or that died while parked. This trigger runs at the commit, since locking
-- the event for a writer's whole transaction would stall the relay.
CREATE OR REPLACE FUNCTION tailcar_delete_unsent_event()
 RETURNS trigger
 LANGUAGE plpgsql
 SECURITY DEFINER
 SET search_path TO 'pg_catalog', 'tailcar_outbox', 'pg_temp'
AS $function$
begin
    with deleted as (
        -- A locked event is being sent, and is skipped. That is harmless, since its consumer will find that the job is finished.
        delete from outbox_event
         where event_id = (select event_id
                             from outbox_event
                            where event_id = tailcar_event_id(new.job_type, new.job_id, new.redrive_generation)
                              and published_at is null
                              and dead_reason is null
                              for update skip locked)
        returning ordering_key
    )
    update job
       set kept_ordering_key = deleted.ordering_key
      from deleted
     where job_id = new.job_id and deleted.ordering_key is not null;
    return null;
end
$function$;
