-- This trigger updates a job's row in tailcar_turn to match the job's state. It also inserts a row into tailcar_group_note, which
-- makes tailcar_admit evaluate the job's group.
--
-- It runs at the commit, and only then gives a new job its place. The writer still holds its row locks, so writers that change a
-- common row get their places in the order of their commits, whether they enqueue before or after that change. Nor does an open
-- transaction that cancels a job keep the turn locked, which tailcar_lapse may have to change.
CREATE OR REPLACE FUNCTION tailcar_line_up()
 RETURNS trigger
 LANGUAGE plpgsql
 SECURITY DEFINER
 SET plan_cache_mode TO 'force_generic_plan'
 SET enable_seqscan TO 'off'
 SET search_path TO 'pg_catalog', 'tailcar_outbox', 'pg_temp'
AS $function$
declare
    id     constant text collate "C" := coalesce(new.job_id, old.job_id);
    turn   tailcar_turn;
    former tailcar_turn;
    unused boolean;
    is_new boolean;
begin
    -- The job may have changed again since the change that fired this trigger, so its present state decides.
    select destination, turn_group, job_type, enqueued_at, standing,
           case when standing = 'waiting' then enqueued_at + max_age when is_parked then greatest(next_attempt_at, enqueued_at) end,
           -- A job that comes under a limit only after its commit keeps the position that it had.
           case when tg_op = 'UPDATE' then sequence end, status in ('PENDING', 'SLEEPING'),
           step > 0 or parent_id is not null and (select has_inherited_group from job where job_id = id)
      into turn.destination, turn.group_name, turn.job_type, turn.enqueued_at, turn.state, turn.wake_at, turn.place, is_new,
           turn.is_irreplaceable
      from outbox
     cross join lateral (select tailcar_turn_state(outbox, clock_timestamp())) as derived (standing)
     where job_id = id and turn_group is not null;
    if not found then
        select destination, turn_group, job_type, enqueued_at, case when dismissed_at is null then 'dead' else 'left' end
          into turn.destination, turn.group_name, turn.job_type, turn.enqueued_at, turn.state
          from job_death
         where job_id = id and turn_group is not null and (dead_reason <> 'STALE') is true;
    end if;

    if not found then
        delete from tailcar_turn where job_id = id returning * into former;
        if not found then
            return null;
        end if;
    else
        if tg_op <> 'INSERT' then
            select * into former from tailcar_turn where job_id = id;
        end if;
        insert into tailcar_turn as known (job_id, destination, group_name, job_type, place, state, enqueued_at, wake_at,
                                           is_irreplaceable)
        values (id, turn.destination, turn.group_name, turn.job_type, coalesce(turn.place, nextval('tailcar_order_seq')), turn.state,
                turn.enqueued_at, turn.wake_at, turn.is_irreplaceable is true)
            on conflict (job_id) do update
           set (enqueued_at, wake_at, changed_by) = (excluded.enqueued_at, excluded.wake_at, default),
               -- Only the turn knows that its job pauses the group. That lasts for as long as the job's wait is the same.
               state = case when (known.state, known.wake_at, 'retrying') = ('pausing', excluded.wake_at, excluded.state) then 'pausing'
                            else excluded.state
                       end,
               (counted_at, group_counted_at, has_lapsed) = (null, null, false),
               is_irreplaceable = known.is_irreplaceable or excluded.is_irreplaceable,
               admitted_at = case when is_new is not true then known.admitted_at end;
    end if;

    if coalesce(former.counted_at, former.group_counted_at) is not null then
        -- A rate gets an admission back (see tailcar_refund) if the job never started. Either the job was not claimed, or its
        -- consumer has given it back with the ending `skip`. That is the only ending which lowers attempt_count without raising
        -- another count.
        unused := true;
        if tg_table_name = 'outbox' then
            unused := old.claimed_by is null
                      or (new.attempt_count + 1, new.blocked_count, new.deferred_count, new.step)
                         is not distinct from (old.attempt_count, old.blocked_count, old.deferred_count, old.step);
        end if;
    end if;
    insert into tailcar_group_note (destination, group_name, counted_at, group_counted_at, is_unused, wake_at)
    values (coalesce(turn.destination, former.destination), coalesce(turn.group_name, former.group_name),
            former.counted_at, former.group_counted_at, unused, turn.wake_at);
    return null;
end
$function$;
