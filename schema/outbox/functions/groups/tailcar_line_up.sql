-- This trigger updates a job's row in tailcar_turn, and its event, to match its row in job. It also inserts a row into
-- tailcar_group_note, which makes tailcar_admit evaluate the job's group. It runs at the commit, because a writer may insert the
-- event after the job.
CREATE OR REPLACE FUNCTION tailcar_line_up()
 RETURNS trigger
 LANGUAGE plpgsql
 SECURITY DEFINER
 SET plan_cache_mode TO 'force_generic_plan'
 SET enable_seqscan TO 'off'
 SET search_path TO 'pg_catalog', 'tailcar_outbox', 'pg_temp'
AS $function$
declare
    standing constant text := tailcar_turn_state(new.status, new.dead_reason, new.dismissed_at, new.ready_at, new.enqueued_at,
                                                 clock_timestamp());
    its_event constant text := tailcar_event_id(new.job_type, new.job_id, new.redrive_generation);
    wakes         timestamptz;
    counted       timestamptz;
    group_counted timestamptz;
    unused        boolean;
begin
    if tg_op = 'TRUNCATE' then
        delete from tailcar_turn;
        delete from tailcar_admission where admitted_at = '-infinity';
        return null;
    elsif tg_op = 'DELETE' or standing is null then
        delete from tailcar_turn where job_id = old.job_id returning counted_at, group_counted_at into counted, group_counted;
    else
        if old.group_name is not null and old.ready_at is null then
            select counted_at, group_counted_at into counted, group_counted from tailcar_turn where job_id = old.job_id;
        end if;
        wakes := case when standing = 'waiting' then new.enqueued_at + new.max_age
                      when new.ready_at is not null then greatest(new.ready_at, new.enqueued_at)
                 end;
        insert into tailcar_turn as known (job_id, destination, group_name, job_type, place, state, enqueued_at, wake_at)
        values (new.job_id, new.destination, new.group_name, new.job_type,
                coalesce((select sequence from outbox_event where event_id = its_event),
                         nextval(pg_get_serial_sequence('outbox_event', 'sequence'))),
                standing, new.enqueued_at, wakes)
            on conflict (job_id) do update
           set (state, enqueued_at, wake_at, changed_by) = (excluded.state, excluded.enqueued_at, excluded.wake_at, default),
               (counted_at, group_counted_at, has_lapsed) = (null, null, false),
               admitted_at = case when new.status <> 'PENDING' then known.admitted_at end;
    end if;
    if found then
        if coalesce(counted, group_counted) is not null then
            -- A rate gets an admission back (see tailcar_refund) if the job never started. Either the job was not
            -- claimed, or its consumer has given it back with the ending `skip`. That is the only ending which lowers
            -- attempt_count without raising blocked_count or deferred_count.
            unused := old.status <> 'CLAIMED'
                      or (new.status, new.attempt_count + 1, new.blocked_count, new.deferred_count)
                         is not distinct from ('RETRY', old.attempt_count, old.blocked_count, old.deferred_count);
        end if;
        insert into tailcar_group_note (destination, group_name, counted_at, group_counted_at, is_unused, wake_at)
        values (coalesce(new.destination, old.destination), coalesce(new.group_name, old.group_name),
                counted, group_counted, unused, wakes);
    end if;

    if tg_op = 'UPDATE' and new.ready_at is not null then
        -- Park the job's event too. If the event is locked, the relay is sending it. The consumer will then find that the job is
        -- not due, and park the event itself.
        update outbox_event
           set next_attempt_at = tailcar_parked(), send_round = send_round + 1
         where event_id = (select event_id
                             from outbox_event
                            where event_id = its_event
                              and published_at is null
                              and dead_reason is null
                              and next_attempt_at <> tailcar_parked()
                              for no key update skip locked);
    end if;
    return null;
end
$function$;
