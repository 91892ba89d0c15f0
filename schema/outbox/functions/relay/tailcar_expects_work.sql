-- Returns whether the relay may have something to send or admit in the time `within`, even if nothing more is enqueued.
-- A relay that runs only on demand asks this before it exits. `for_workers` has the destinations whose jobs run in
-- workers. All checks read the same snapshot, so a job that changes its state meanwhile cannot slip between two of
-- them.
CREATE OR REPLACE FUNCTION tailcar_expects_work(queues text[], for_workers text[], within interval)
 RETURNS boolean
 LANGUAGE plpgsql
 STABLE SECURITY DEFINER
 SET plan_cache_mode TO 'force_generic_plan'
 SET enable_seqscan TO 'off'
 SET enable_bitmapscan TO 'off'
 SET enable_sort TO 'off'
 SET jit TO 'off'
 SET search_path TO 'pg_catalog', 'tailcar_outbox', 'pg_temp'
AS $function$
declare
    horizon  constant timestamptz := now() + within;
    queue    text collate "C";
    rule     tailcar_limit;
    mark     tailcar_bookmark;
    can_take boolean;
    is_open  boolean;
begin
    foreach queue in array queues loop
        select * into rule from tailcar_limit where destination = queue;
        rule.destination := queue;
        mark := tailcar_bookmark_of(queue);
        can_take := (select retry_at > horizon from lane where destination = queue) is not true;
        is_open := can_take and (select paused_until > horizon from lane where destination = queue) is not true;

        -- tailcar_admit reads tailcar_group_note and wakes jobs even while the destination is paused, so such work counts once it
        -- is due. A paused destination's future values of wake_at do not count, since no job could start then.
        if can_take and (rule.applied_until < 'infinity'
                         or exists (select from tailcar_new_notes(mark))
                         or tailcar_has_part_notes(queue, 'infinity')
                         or (select true
                               from tailcar_turn
                              where destination = queue
                                and wake_at between mark.wakes_from and case when is_open then horizon else now() end
                              order by wake_at
                              limit 1))
           or is_open and (select true
                             from tailcar_messages
                            where destination = queue and is_unsent and send_at <= horizon and (held_until > horizon) is not true
                            order by send_at, sequence
                            limit 1)
           -- tailcar_next_look finds a group whose limit is due to be evaluated. While the destination's rate is used up, its
           -- waiting groups stay due, although none of their jobs can be admitted. So such a group counts as work only if the rate
           -- may allow another job before the horizon.
           or is_open and tailcar_next_look(queue, mark.looks_from, horizon) is not null
                      and ((tailcar_destination_room(rule, 0, now(), mark)).look_at > horizon) is not true
           or tailcar_has_job_in_flight(queue, queue = any(for_workers), is_open, horizon)
        then
            return true;
        end if;
    end loop;
    return false;
end
$function$;
