-- Admits the parked jobs of a destination that its limits now allow to run, releases its parents whose parts have ended, and wakes its
-- jobs whose signals have come. The relay and the workers call it before they read messages, and each call does a bounded amount of
-- work. schema/README.md explains turns, notes, looks and bookmarks.
--
-- The result says how many jobs were admitted, and how long the caller may wait before the next call if nothing changes. The
-- caller must send no message unless may_send is true. If has_rate is true, it must first pass its jobs to tailcar_hold_back.
-- is_used says whether the destination has a limit or active groups, and has_parents whether a job of it waits for its parts or for
-- a signal.
CREATE OR REPLACE FUNCTION tailcar_admit(
    queue text,
    OUT admitted integer,
    OUT wait interval,
    OUT may_send boolean,
    OUT has_rate boolean,
    OUT has_group_rate boolean,
    OUT is_used boolean,
    OUT has_parents boolean
)
 RETURNS record
 LANGUAGE plpgsql
 SECURITY DEFINER
 SET plan_cache_mode TO 'force_generic_plan'
 SET enable_seqscan TO 'off'
 SET enable_bitmapscan TO 'off'
 SET enable_sort TO 'off'
 SET jit TO 'off'
 SET lock_timeout TO '5s'
 SET search_path TO 'pg_catalog', 'tailcar_outbox', 'pg_temp'
AS $function$
declare
    -- Only one call for each destination may run at a time. The relay's lease on the lane cannot ensure that, since workers take
    -- no such lease, and a relay may outlive its own.
    is_alone constant boolean := pg_try_advisory_xact_lock(hashtext('tailcar_admit'), hashtext(queue));
    moment   constant timestamptz := clock_timestamp();
    rule     tailcar_limit;
    wasted   bigint;
    stored   tailcar_bookmark;
    mark     tailcar_bookmark;
    seen     pg_snapshot;
    until    timestamptz;
    woken    integer;
    notes    record;
    free     record;
    served   text[] := '{}';
    wakes    timestamptz;
    next     timestamptz;
    uncounted text[];
    touched   text[];
begin
    select * into rule from tailcar_limit where destination = queue;
    rule.destination := queue;
    admitted := 0;
    may_send := (rule.is_limited and rule.applied_until < 'infinity') is not true;
    has_rate := rule.rate is not null;
    has_group_rate := rule.group_rate is not null;
    is_used := true;
    has_parents := coalesce((select true from job_waiting where destination = queue order by waiting_since desc limit 1),
                            (select true from job_step where sleeps_in = queue and awaits is not null limit 1), false);
    if not is_alone then
        wait := '10 ms';
        return;
    end if;
    -- The steps below read the turns and notes that these triggers write, so they must not wait for the commit.
    set constraints job_lines_up, job_leaves_line immediate;
    wasted := tailcar_wasted_reads();
    stored := tailcar_bookmark_of(queue);
    mark := stored;
    -- A bookmark that has not been replaced for a minute is ignored. Reading from the start then shows whether it is still
    -- needed.
    if stored.taken_at not between moment - interval '1 minute' and moment then
        mark := tailcar_blank_bookmark(queue);
        mark.bookmark_id := stored.bookmark_id;
    end if;

    seen := pg_current_snapshot();
    if not tailcar_release_parents(mark) then
        seen := null;
    end if;
    -- The notes of a parent that was moved here still go to its first destination, which may have no host.
    if has_parents then
        perform tailcar_release_parents(tailcar_bookmark_of(moved_from))
           from (select distinct moved_from from job_waiting where destination = queue and moved_from is not null offset 0) as former
          where pg_try_advisory_xact_lock(hashtext('tailcar_admit'), hashtext(moved_from));
    end if;
    if rule.applied_until < 'infinity' then
        perform tailcar_apply_limit(rule, moment);
        wait := '0';
        return;
    end if;

    -- A bookmark lets the searches by time skip the dead index entries of the past, but some dead entries lie in the
    -- future. For example, tailcar_turn.wake_at of a waiting job is the time at which it would expire, and that entry
    -- stays behind once the job has run. So while a bookmark is needed, the searches below look only one second ahead.
    until := case when mark.bookmark_id is null then 'infinity' else moment + interval '1 second' end;

    if has_rate or has_group_rate then
        -- A job without a turn can be due although the rate has not admitted it (see tailcar_hold_back). Such jobs are older than
        -- those that are admitted below, and would be in their way. So would an admitted job that cannot start, because it is locked.
        select array_agg(job_id) filter (where turn_group is null and has_rate),
               array_agg(job_id) filter (where turn_group is not null and may_be_locked)
          into uncounted, touched
          from (select job_id, turn_group, xmax <> 0 and xmax <> xmin as may_be_locked
                  from outbox
                 where destination = queue and send_at between mark.events_from and now()
                   and (lease_until > now()) is not true
                 order by send_at, sequence
                 limit 1000) as due;
        if uncounted is not null then
            may_send := cardinality(tailcar_hold_back(uncounted)) < 1000;
        end if;
        if touched is not null then
            perform tailcar_lapse(id) from unnest(touched) as id where tailcar_is_locked(id);
        end if;
    end if;
    woken := tailcar_wake(queue, null, 1000, mark.wakes_from, moment);

    notes := tailcar_take_notes(mark, moment);
    mark.notes_seen := case when notes.has_all then seen end;
    mark.taken_by := pg_current_xact_id_if_assigned();
    if cardinality(notes.ended) > 0 then
        perform tailcar_refund(queue, notes.ended);
    end if;
    mark.counts_from := tailcar_expire_counts(rule, mark.counts_from, moment);

    if exists (select from lane where destination = queue and paused_until > now()) then
        perform tailcar_queue_looks(mark, '{}', '{}', notes.noted, moment);
    else
        next := case when notes.noted = '{}' then tailcar_next_look(queue, mark.looks_from, until) else moment end;
        if next <= moment then
            free := tailcar_destination_room(rule, cardinality(notes.ended), moment, mark);
            select * into admitted, served from tailcar_serve_groups(rule, mark, notes.noted, free.room, free.is_scarce, moment);
            next := coalesce(free.look_at, tailcar_next_look(queue, mark.looks_from, until));
        end if;
    end if;
    select wake_at into wakes
      from tailcar_turn
     where destination = queue and wake_at between least(mark.wakes_from, notes.wake_at) and until
     order by wake_at
     limit 1;
    mark.wakes_from := least(wakes, moment);

    -- If a job is due but none could be woken, another transaction has locked it. Try again shortly, and not at once.
    next := least(next, case when woken = 0 and wakes <= moment then moment + interval '100 ms' else wakes end,
                  nullif(until, 'infinity'));
    perform tailcar_keep_bookmarks(rule, stored, mark, served, notes.noted, tailcar_wasted_reads() - wasted, moment);
    wait := case when not may_send or not notes.has_all then '0'
                 when exists (select from tailcar_new_notes(mark)) then '0'
                 else next - clock_timestamp()
            end;
    is_used := rule.is_limited is true or notes.noted <> '{}' or admitted > 0;
end
$function$;
