-- This trigger updates a job's row in tailcar_turn, and its event, to match its row in job. It also inserts a row into
-- tailcar_group_note, which makes tailcar_admit evaluate the job's group.
--
-- It runs at the commit, and only then gives a new job its place. The writer still holds its row locks, so writers that change a
-- common row get their places in the order of their commits, whether they enqueue before or after that change.
--
-- For a new job it fires on the insert of the event. A batch inserts its jobs in the order of their ids, but its events in the
-- order that the writer gave.
CREATE OR REPLACE FUNCTION tailcar_line_up()
 RETURNS trigger
 LANGUAGE plpgsql
 SECURITY DEFINER
 SET plan_cache_mode TO 'force_generic_plan'
 SET enable_seqscan TO 'off'
 SET search_path TO 'pg_catalog', 'tailcar_outbox', 'pg_temp'
AS $function$
declare
    was           job;
    its           job;
    standing      text;
    its_event     text;
    wakes         timestamptz;
    counted       timestamptz;
    group_counted timestamptz;
    unused        boolean;
begin
    if tg_op = 'TRUNCATE' then
        delete from tailcar_turn;
        delete from tailcar_admission where admitted_at = '-infinity';
        return null;
    elsif tg_op = 'INSERT' then
        select * into its from job where job_id = new.job_id and group_name is not null;
    else
        was := old;
        its := new;
    end if;
    if its.job_id is not null then
        standing := tailcar_turn_state(its.status, its.dead_reason, its.dismissed_at, its.ready_at, its.enqueued_at, clock_timestamp());
        its_event := tailcar_event_id(its.job_type, its.job_id, its.redrive_generation);
    end if;

    if standing is null then
        delete from tailcar_turn where job_id = was.job_id returning counted_at, group_counted_at into counted, group_counted;
    else
        if was.group_name is not null and was.ready_at is null then
            select counted_at, group_counted_at into counted, group_counted from tailcar_turn where job_id = was.job_id;
        end if;
        wakes := case when standing = 'waiting' then its.enqueued_at + its.max_age
                      when its.ready_at is not null then greatest(its.ready_at, its.enqueued_at)
                 end;
        insert into tailcar_turn as known (job_id, destination, group_name, job_type, place, state, enqueued_at, wake_at)
        values (its.job_id, its.destination, tailcar_turn_group(its.group_name, its.death), its.job_type,
                -- A job that comes under a limit only after its commit keeps the position of its event.
                coalesce((select sequence from outbox_event where tg_op = 'UPDATE' and event_id = its_event),
                         nextval('outbox_event_sequence_seq')),
                standing, its.enqueued_at, wakes)
            on conflict (job_id) do update
           set (state, enqueued_at, wake_at, changed_by) = (excluded.state, excluded.enqueued_at, excluded.wake_at, default),
               (counted_at, group_counted_at, has_lapsed) = (null, null, false),
               admitted_at = case when its.status <> 'PENDING' then known.admitted_at end;
    end if;
    if found then
        if coalesce(counted, group_counted) is not null then
            -- A rate gets an admission back (see tailcar_refund) if the job never started. Either the job was not
            -- claimed, or its consumer has given it back with the ending `skip`. That is the only ending which lowers
            -- attempt_count without raising blocked_count or deferred_count.
            unused := was.status <> 'CLAIMED'
                      or (its.status, its.attempt_count + 1, its.blocked_count, its.deferred_count)
                         is not distinct from ('RETRY', was.attempt_count, was.blocked_count, was.deferred_count);
        end if;
        insert into tailcar_group_note (destination, group_name, counted_at, group_counted_at, is_unused, wake_at)
        values (coalesce(its.destination, was.destination),
                tailcar_turn_group(coalesce(its.group_name, was.group_name), coalesce(its.death, was.death)),
                counted, group_counted, unused, wakes);
    end if;

    if tg_op = 'UPDATE' and its.ready_at is not null then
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
