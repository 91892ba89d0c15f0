-- This trigger makes the creation, edit or removal of a stored schedule take effect. It runs at the commit, so the old version has
-- the ticks up to that moment and the new version those after it, however long the transaction was open.
--
-- The writer has the row locked, so no host can be enqueuing for it. If a transaction changes a schedule several times, the first
-- of its triggers does all the work.
CREATE OR REPLACE FUNCTION tailcar_commit_schedule()
 RETURNS trigger
 LANGUAGE plpgsql
 SECURITY DEFINER
 SET plan_cache_mode TO 'force_generic_plan'
 SET enable_seqscan TO 'off'
 SET search_path TO 'pg_catalog', 'tailcar_outbox', 'pg_temp'
AS $function$
declare
    moment constant timestamptz := clock_timestamp();
begin
    if old.due_at is not null then
        perform tailcar_cancel(job_id, by_service => true)
           from unnest(old.recent_ticks, old.recent_job_ids) as recent (tick, job_id)
          where tick > moment;
        -- The old version may owe a tick that no host has enqueued yet. Until it has been evaluated, that could be any whole minute.
        if coalesce(old.next_tick, date_trunc('minute', old.enqueued_until) + interval '1 minute') <= moment then
            insert into tailcar_stored_schedule (job_type, key, ends_at, version, cron, zone, payload, unset_fields, group_name,
                                                 changed_at, enqueued_until, utc_offset, next_tick, due_at)
            values (old.job_type, old.key, moment, old.version, old.cron, old.zone, old.payload, old.unset_fields, old.group_name,
                    old.changed_at, old.enqueued_until, old.utc_offset, old.next_tick, old.enqueued_until);
        end if;
    end if;

    update tailcar_stored_schedule
       set changed_at = moment, due_at = moment,
           enqueued_until = greatest(enqueued_until, moment), -- a test kit may have fired ticks already
           (recent_ticks, recent_job_ids) = (select coalesce(array_agg(tick), '{}'), coalesce(array_agg(job_id), '{}')
                                               from unnest(recent_ticks, recent_job_ids) as recent (tick, job_id)
                                              where tick <= moment)
     where (job_type, key, ends_at) = (coalesce(new.job_type, old.job_type), coalesce(new.key, old.key), 'infinity') and due_at is null;
    return null;
end
$function$;
