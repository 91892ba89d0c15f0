-- The limits of destinations, and the admission of parked jobs by them.

create table tailcar_limit (
    destination   text collate "C" primary key,
    concurrency   integer check (concurrency > 0),
    in_order      boolean not null,
    quiet         interval,
    at_most       interval,
    group_rate    integer check (group_rate > 0),
    group_period  interval,
    rate          integer check (rate > 0),
    period        interval,
    digest        text        not null,
    held_until    timestamptz not null,
    replaced      text[]      not null default '{}',
    applied_until timestamptz not null default '-infinity',
    applied_id    text collate "C" not null default '',
    is_limited    boolean     not null generated always as (coalesce(concurrency, group_rate, rate) is not null) stored
);
comment on table tailcar_limit is
    'The limit of each destination of the code that runs, kept as tailcar_job_type is. Without a limit its rules are null.';
comment on column tailcar_limit.concurrency is 'For each group. It is 1 with in_order and with quiet.';
comment on column tailcar_limit.quiet is 'If set, only the latest job of each type in a group runs.';
comment on column tailcar_limit.rate is 'For the whole destination, in each period.';
comment on column tailcar_limit.applied_until is
    'With applied_id, how far the jobs that waited when it changed have been brought under it. Infinity once all are.';

create table tailcar_group_look (
    destination text collate "C" not null,
    group_name  text collate "C" not null,
    look_at     timestamptz not null,
    primary key (destination, group_name)
) with (autovacuum_vacuum_scale_factor = 0, autovacuum_vacuum_threshold = 1000, autovacuum_vacuum_cost_delay = 0);
-- The conditions of this index and the next keep a search by name from using them, whatever the statistics say.
create index tailcar_group_look_due on tailcar_group_look (destination, look_at) where look_at > '-infinity';
comment on table tailcar_group_look is
    'The groups that tailcar_admit has to look at, each once, in the order in which they are served. An idle group has no row.';

create table tailcar_admission (
    destination text collate "C" not null,
    group_name  text collate "C" not null,
    admitted_at timestamptz not null,
    jobs        integer     not null,
    primary key (destination, group_name, admitted_at)
) with (autovacuum_vacuum_scale_factor = 0, autovacuum_vacuum_threshold = 1000, autovacuum_vacuum_cost_delay = 0);
create index tailcar_admission_by_time on tailcar_admission (destination, admitted_at) where jobs > 0;
comment on table tailcar_admission is 'What was admitted within the period of a rate.';
comment on column tailcar_admission.group_name is 'Empty for the whole destination.';
comment on column tailcar_admission.admitted_at is 'Rounded up to a fiftieth of the period, so that a large rate has few rows.';

create function tailcar_rate_room(queue text, name text, rate integer, period interval, moment timestamptz,
                                  out room integer, out look_at timestamptz)
    language plpgsql stable
as $$
declare
    unstarted integer;
    oldest    timestamptz;
begin
    select rate - coalesce(sum(jobs), 0), min(admitted_at) + period into room, look_at
      from tailcar_admission
     where destination = queue and group_name = name and admitted_at > moment - period;
    if room <= 0 then
        return;
    end if;
    -- Otherwise the messages of many periods would gather while the consumer is away, and then start together.
    select count(*), min(since) into unstarted, oldest
      from (select (select next_attempt_at from job where job_id = turn.job_id and status <> 'CLAIMED')
              from tailcar_turn as turn
             where destination = queue and state = 'admitted' and name = ''
             union all
            select (select next_attempt_at from job where job_id = turn.job_id and status <> 'CLAIMED')
              from tailcar_turn as turn
             where destination = queue and state = 'admitted' and name <> '' and group_name = name) as admitted (since)
     where since is not null;
    room := least(room, rate - unstarted);
    -- A start leaves no note.
    look_at := moment + least(greatest((moment - oldest) / 4, '20 ms'), '1 minute');
end
$$;
comment on function tailcar_rate_room is
    'How many jobs a rate admits now for a group or, with an empty name, for the destination. If none, when to ask again.';

create function tailcar_look(queue text, name text, rule tailcar_limit, most integer, moment timestamptz,
                             out job_ids text[], out waits_for text, out holder text, out look_at timestamptz)
    language plpgsql stable
as $$
declare
    room  integer := most;
    free  integer;
    rated record;
begin
    select job_id, wake_at into holder, look_at
      from tailcar_turn
     where destination = queue and state = 'pausing' and group_name = name
     order by place
     limit 1;
    if found then
        waits_for := 'pause';
        return;
    end if;
    -- Jobs without a group wait only for the rate of their destination.
    if name = '' then
        rule := null;
    end if;

    if rule.concurrency is not null then
        select rule.concurrency - count(*), min(job_id) into free, holder
          from tailcar_turn
         where destination = queue and state = 'admitted' and group_name = name;
        if free <= 0 then
            waits_for := 'concurrency';
            return;
        end if;
        room := least(room, free);
    end if;

    if rule.quiet is null then
        -- One more, to know whether any are left.
        job_ids := array(select job_id
                           from tailcar_turn
                          where destination = queue and state = 'waiting' and group_name = name
                          order by place
                          limit room + 1);
    else
        select array[(select job_id from tailcar_turn where (destination, state, group_name, place) = (queue, 'waiting', name, newest))],
               quiet_at
          into job_ids, look_at
          from (select max(place), least(max(enqueued_at) + rule.quiet, min(enqueued_at) + rule.at_most)
                  from tailcar_turn
                 where destination = queue and state = 'waiting' and group_name = name
                 group by job_type
                 order by 2, 1
                 limit 1) as of_type (newest, quiet_at);
    end if;
    if job_ids[1] is null then
        return;
    end if;

    if rule.in_order then
        select earlier.job_id into holder
          from unnest(array['retrying', 'dead']) as holding
         cross join lateral (select job_id, place
                               from tailcar_turn
                              where destination = queue and state = holding and group_name = name
                              order by place
                              limit 1) as earlier
         where earlier.place < (select place from tailcar_turn where job_id = job_ids[1])
         order by earlier.place
         limit 1;
        waits_for := case when found then 'order' end;
    elsif look_at > moment then
        waits_for := 'quiet';
    end if;
    if waits_for is null and rule.group_rate is not null then
        rated := tailcar_rate_room(queue, name, rule.group_rate, rule.group_period, moment);
        room := least(room, rated.room);
        if room <= 0 then
            waits_for := 'group_rate';
            look_at := rated.look_at;
        end if;
    end if;

    if waits_for is not null then
        job_ids := null;
    else
        holder := null;
        -- Once the group is full, the end of one of its jobs leaves a note.
        look_at := case when cardinality(job_ids) > room and room is distinct from free then moment end;
        job_ids := job_ids[:room];
    end if;
end
$$;
comment on function tailcar_look is
    'The rules: which jobs of a group may run now, or what it waits for and which job holds it. Also when to look again, unless a note will say so.';

create function tailcar_merge(newest text, moment timestamptz) returns boolean
    language plpgsql volatile
as $$
declare
    most   constant integer := 1000;
    older  text[];
    merged integer;
begin
    -- First, or a cancellation of it that commits meanwhile would leave no job at all.
    perform from job
      where job_id = newest and tailcar_turn_state(status, dead_reason, dismissed_at, ready_at, enqueued_at, moment) = 'waiting'
        for no key update skip locked;
    if not found then
        return false;
    end if;
    -- The oldest go last, so that the group stays ready while many are merged.
    older := array(select earlier.job_id
                     from tailcar_turn as turn
                    cross join unnest(array['retrying', 'waiting']) as merging
                    cross join lateral (select job_id
                                          from tailcar_turn
                                         where (destination, state, group_name) = (turn.destination, merging, turn.group_name)
                                           and place < turn.place
                                           and job_type = turn.job_type
                                         order by place desc
                                         limit most) as earlier
                    where turn.job_id = newest);
    update job
       set status = 'DEAD', dead_reason = 'STALE', finished_at = clock_timestamp(), last_error = 'replaced by job ' || newest
     where ctid = any(array(
           select ctid
             from job
            where job_id = any(older)
              and tailcar_turn_state(status, dead_reason, dismissed_at, ready_at, enqueued_at, moment) in ('retrying', 'waiting')
              for no key update skip locked));
    get diagnostics merged = row_count;
    return merged = cardinality(older) and merged < most;
end
$$;
comment on function tailcar_merge is 'Makes the jobs STALE that a newer one replaces. True if none is left, so that it may be admitted.';

create function tailcar_park_jobs(job_ids text[]) returns integer
    language plpgsql volatile
as $$
declare
    parked integer;
begin
    update job
       set group_name = coalesce(group_name, ''), ready_at = next_attempt_at, next_attempt_at = tailcar_parked()
     where ctid = any(array(
           select ctid
             from job
            where job_id = any(job_ids)
              and status in ('PENDING', 'RETRY')
              and ready_at is null
              and job_type not in ('tailcar-event', 'tailcar-smoke')
              for no key update skip locked));
    get diagnostics parked = row_count;
    return parked;
end
$$;
comment on function tailcar_park_jobs is 'Parks those of the jobs that have not started. A message that is on its way comes too early.';

create function tailcar_hold_back(event_ids text[]) returns text[]
    language plpgsql volatile security definer
as $$
declare
    held    text[];
    job_ids text[];
begin
    select array_agg(event_id), array_agg(job_id) into held, job_ids
      from outbox_event as event
     where event_id = any(event_ids)
       and (select group_name is null and status in ('PENDING', 'RETRY') and job_type not in ('tailcar-event', 'tailcar-smoke')
              from job
             where job_id = event.job_id and redrive_generation = event.redrive_generation);
    if held is not null then
        perform tailcar_park_jobs(job_ids);
    end if;
    return coalesce(held, '{}');
end
$$;
comment on function tailcar_hold_back is
    'For a destination with a rate: parks the jobs of these events that have had no turn, and returns their events. So enqueuing a job without a group reads no limit.';

create function tailcar_apply_limit(rule tailcar_limit, moment timestamptz) returns void
    language plpgsql volatile
as $$
declare
    most constant integer := 1000;
    page record;
begin
    with asked as (
        select job_id, enqueued_at, group_name, ready_at
          from (select job_id, enqueued_at, group_name, ready_at
                  from job
                 where finished_at is null
                   and destination = rule.destination
                   and enqueued_at <= moment
                   and (enqueued_at, job_id) > (rule.applied_until, rule.applied_id)
                 order by enqueued_at
                 fetch first (select most) rows with ties) as oldest
         order by enqueued_at, job_id
         limit most
    ), noted as (
        insert into tailcar_group_note (destination, group_name)
        select distinct rule.destination, group_name from asked where ready_at is not null
    )
    select count(*) as jobs, max(enqueued_at) as last_time, (array_agg(job_id order by enqueued_at desc, job_id desc))[1] as last_id,
           array_agg(job_id) filter (where rule.rate is not null or rule.is_limited and group_name is not null) as limited
      into page
      from asked;
    perform tailcar_park_jobs(page.limited);

    -- These were rounded up by a longer period.
    delete from tailcar_admission
     where rule.applied_until = '-infinity'
       and destination = rule.destination
       and admitted_at > moment + case group_name when '' then rule.period else rule.group_period end / 50;
    update tailcar_limit
       set applied_until = case when page.jobs = most then page.last_time else 'infinity' end,
           applied_id    = coalesce(page.last_id, '')
     where destination = rule.destination and digest = rule.digest;
end
$$;
comment on function tailcar_apply_limit is
    'Brings the next jobs under a limit that has changed: those that have not started lose their turn, and their groups get a look.';

create function tailcar_wake(queue text, moment timestamptz) returns integer
    language plpgsql volatile
as $$
declare
    woken integer;
begin
    -- Writing the row has tailcar_line_up say what the job is now.
    update job
       set (status, dead_reason, finished_at) = (
               select case when is_expired then 'DEAD' else status end,
                      case when is_expired then 'EXPIRED' end,
                      case when is_expired then moment end
                 from (select enqueued_at + max_age <= moment) as age (is_expired))
     where ctid = any(array(
           select locked.ctid
             from (select job_id from tailcar_turn where destination = queue and wake_at <= moment order by wake_at, place) as turn
            cross join lateral (select ctid from job where job_id = turn.job_id and ready_at is not null
                                   for no key update skip locked) as locked
            limit 1000));
    get diagnostics woken = row_count;
    return woken;
end
$$;
comment on function tailcar_wake is 'Lines up parked jobs whose time has come, and ends those that have expired.';

create function tailcar_let_in(rule tailcar_limit, job_ids text[], moment timestamptz) returns text[]
    language plpgsql volatile
as $$
declare
    let_in text[];
begin
    with admitted as (
        update job
           set next_attempt_at = now(), ready_at = null
         where ctid = any(array(
               select ctid
                 from job
                where job_id = any(job_ids)
                  and tailcar_turn_state(status, dead_reason, dismissed_at, ready_at, enqueued_at, moment) = 'waiting'
                  for no key update skip locked))
        returning job_id, group_name, tailcar_event_id(job_type, job_id, redrive_generation) as event_id
    ), turned as (
        update tailcar_turn
           set state = 'admitted', wake_at = null, admitted_at = coalesce(admitted_at, moment)
         where job_id = any(array(select job_id from admitted))
    ), announced as (
        update outbox_event
           set status          = 'NEW',
               send_round      = send_round + 1,
               published_at    = null,
               attempt_count   = 0,
               next_attempt_at = now(),
               created_at      = now(),
               last_error      = null
         where event_id = any(array(select event_id from admitted)) and dead_reason is null
    ), counted as (
        insert into tailcar_admission as known (destination, group_name, admitted_at, jobs)
        select rule.destination, name, date_bin(period / 50, clock_timestamp(), 'epoch') + period / 50, count(*)
          from admitted
         cross join lateral (values (nullif(group_name, ''), rule.group_period), ('', rule.period)) as rate (name, period)
         where name is not null and period is not null
         group by name, period
            on conflict (destination, group_name, admitted_at) do update set jobs = known.jobs + excluded.jobs
    )
    select array(select job_id from admitted) into let_in;
    return let_in;
end
$$;
comment on function tailcar_let_in is 'Makes waiting jobs and their events due, unless somebody has locked them, and returns their ids.';

create function tailcar_serve_groups(rule tailcar_limit, moment timestamptz, out admitted integer, out look_at timestamptz)
    language plpgsql volatile
as $$
#variable_conflict use_variable
declare
    -- How long to wait for a job that a writer or an operator has locked.
    again  constant timestamptz := moment + interval '100 ms';
    names  constant text[] := array(select group_name from tailcar_group_look as look
                                     where destination = rule.destination and look.look_at > '-infinity' and look.look_at <= moment
                                     order by look.look_at limit 1000);
    room   integer := 1000;
    share  integer;
    name   text;
    seen   record;
    times  timestamptz[] := '{}';
    chosen text[] := '{}';
    let_in text[];
begin
    admitted := 0;
    if cardinality(names) = 0 then
        return;
    elsif rule.rate is not null then
        seen := tailcar_rate_room(rule.destination, '', rule.rate, rule.period, moment);
        if seen.room <= 0 then
            look_at := seen.look_at;
            return;
        end if;
        room := least(room, seen.room);
    end if;

    share := greatest(room / cardinality(names), 1);
    foreach name in array names loop
        exit when room <= 0 or clock_timestamp() > moment + interval '1 second';
        delete from tailcar_group_look where destination = rule.destination and group_name = name;
        seen := tailcar_look(rule.destination, name, rule, least(share, room), moment);
        if seen.job_ids[1] is not null and rule.quiet is not null and name <> '' then
            if not tailcar_merge(seen.job_ids[1], moment) then
                seen.job_ids := null;
                seen.look_at := again;
            end if;
        end if;
        -- A pause ends when tailcar_wake finds its job due.
        times := times || case when seen.waits_for is distinct from 'pause' then seen.look_at end;
        chosen := chosen || seen.job_ids;
        room := room - coalesce(cardinality(seen.job_ids), 0);
    end loop;

    let_in := tailcar_let_in(rule, chosen, moment);
    admitted := cardinality(let_in);
    insert into tailcar_group_look (destination, group_name, look_at)
    select rule.destination, next.name, max(next.time)
      from (select * from unnest(names, times)
            union all
            select group_name, again
              from tailcar_turn
             where job_id = any(array(select unnest(chosen) except select unnest(let_in)))) as next (name, time)
     where next.time is not null
     group by next.name;
end
$$;
comment on function tailcar_serve_groups is
    'Admits jobs of the groups that are due for a look, the same number of each. One with more goes to the back. If the rate of the destination is used up, says until when.';

create function tailcar_admit(queue text, out admitted integer, out wait interval, out may_send boolean, out has_rate boolean,
                              out is_used boolean)
    language plpgsql volatile security definer
    set plan_cache_mode = force_generic_plan
    set enable_seqscan = off
    -- Only a plain index scan marks the entries of deleted rows, and these tables consist of little else.
    set enable_bitmapscan = off
    set enable_sort = off
    set jit = off
as $$
declare
    -- The lane is not enough: workers have none, and a relay may outlive its lease.
    is_alone constant boolean := pg_try_advisory_xact_lock(hashtext('tailcar_admit'), hashtext(queue));
    moment   constant timestamptz := clock_timestamp();
    rule     tailcar_limit;
    notes    integer;
    woken    integer;
    served   record;
    wakes    timestamptz;
    next     timestamptz;
begin
    select * into rule from tailcar_limit where destination = queue;
    rule.destination := queue;
    admitted := 0;
    may_send := (rule.is_limited and rule.applied_until < 'infinity') is not true;
    has_rate := rule.rate is not null;
    is_used := true;
    if not is_alone then
        wait := '10 ms';
        return;
    end if;
    set constraints job_lines_up immediate;
    if rule.applied_until < 'infinity' then
        perform tailcar_apply_limit(rule, moment);
        wait := '0';
        return;
    end if;
    if has_rate then
        -- What is admitted would be sent only after all of these.
        may_send := cardinality(tailcar_hold_back(array(
            select event_id
              from outbox_event
             where destination = queue and status = 'NEW' and next_attempt_at <= now()
             order by next_attempt_at, sequence
             limit 1000))) < 1000;
    end if;
    woken := tailcar_wake(queue, moment);

    with taken as (
        delete from tailcar_group_note
         where ctid = any(array(select ctid from tailcar_group_note where destination = queue order by note_id limit 10000))
        returning group_name, noted_at
    ), looks as (
        insert into tailcar_group_look as known (destination, group_name, look_at)
        select queue, group_name, least(min(noted_at), moment) from taken group by group_name
            on conflict (destination, group_name) do update set look_at = excluded.look_at where known.look_at > moment
    )
    select count(*) into notes from taken;
    delete from tailcar_admission
     where ctid = any(array(
           select ctid
             from tailcar_admission
            where destination = queue and jobs > 0 and admitted_at <= moment - greatest(rule.period, rule.group_period, '0')
            order by admitted_at
            limit 10000));

    if not exists (select from lane where destination = queue and paused_until > now()) then
        served := tailcar_serve_groups(rule, moment);
        admitted := served.admitted;
        next := coalesce(served.look_at, (select look_at
                                            from tailcar_group_look
                                           where destination = queue and look_at > '-infinity'
                                           order by look_at
                                           limit 1));
    end if;
    select wake_at into wakes from tailcar_turn where destination = queue and wake_at is not null order by wake_at limit 1;
    -- A job that is still to be woken, although none was, is locked.
    next := least(next, case when woken = 0 and wakes <= moment then moment + interval '100 ms' else wakes end);
    wait := case when not may_send or exists (select from tailcar_group_note where destination = queue) then '0'
                 else next - clock_timestamp()
            end;
    is_used := rule.is_limited is true or notes > 0 or admitted > 0;
end
$$;
comment on function tailcar_admit is
    'Does a bounded part of what the groups of a destination need, and says how long to wait before the next call unless something changes. Nothing is to be sent without may_send, and with has_rate only through tailcar_hold_back.';

create function tailcar_pause_group(id text, holder uuid, attempt integer, generation integer, delay interval, error text,
                                    out outcome text, out due timestamptz)
    language plpgsql volatile security definer
    set enable_seqscan = off
as $$
declare
    turn tailcar_turn;
begin
    select * into turn from tailcar_turn where job_id = id and group_name <> '';
    if found then
        perform pg_advisory_xact_lock(hashtext('tailcar_admit'), hashtext(turn.destination));
        set constraints job_lines_up immediate;
    end if;
    select * into outcome, due from tailcar_give_back(id, holder, attempt, generation, 'defer', delay, error, null);
    if outcome <> 'lost' and turn.job_id is not null then
        update tailcar_turn set state = 'pausing' where job_id = id and state = 'retrying';
        -- Only the job with the longest wait holds the group, so that an operator has one job to wake.
        update tailcar_turn
           set state = 'retrying'
         where ctid = any(array(
               select ctid
                 from tailcar_turn
                where job_id = any(array(select job_id
                                           from tailcar_turn
                                          where (destination, state, group_name) = (turn.destination, 'pausing', turn.group_name)
                                          order by wake_at desc
                                         offset 1))
                  and state = 'pausing'
                  for no key update skip locked));
        -- If there are more, the next one that starts says the same.
        perform tailcar_park_jobs(array(select job_id
                                          from tailcar_turn
                                         where (destination, state, group_name) = (turn.destination, 'admitted', turn.group_name)
                                         order by place
                                         limit 1000));
    end if;
end
$$;
comment on function tailcar_pause_group is
    'Defers a job as tailcar_give_back does. While it waits, no other job of its group starts.';

create or replace function tailcar_fail(job_id text, token uuid, kind text, error text, wait interval default null,
                                        reason text default null, out action text, out state text)
    language plpgsql volatile security definer
    set enable_seqscan = off
as $$
declare
    base   constant interval := '2 seconds';
    cap    constant interval := '5 minutes';
    -- So that jobs which failed together do not retry together.
    jitter constant double precision := 0.5 + random() / 2;
    held   record;
    ending text;
    ended  record;
begin
    if kind is null or kind not in ('transient', 'permanent', 'later', 'busy', 'group_busy', 'blocked') then
        raise invalid_parameter_value using message = 'kind is none of transient, permanent, later, busy, group_busy and blocked';
    end if;
    select job.job_type, job.destination, job.max_attempts, attempt_count, redrive_generation, blocked_count, deferred_count,
           backoff_base, backoff_cap
      into held
      from job
      left join tailcar_job_type as known on known.job_type = job.job_type collate "C"
     where job.job_id = $1 collate "C" and claimed_by = token
       for no key update of job;
    if not found then
        action := 'KEEP';
        return;
    end if;

    ending := case when kind = 'permanent' then 'bury'
                   when kind in ('later', 'busy', 'group_busy') then 'defer'
                   -- A job with a single attempt must not start twice.
                   when kind = 'blocked' and held.max_attempts > 1 then 'block'
                   else 'retry'
              end;
    if kind = 'busy' then
        -- Enough for a daily quota, and a limit to a wrong Retry-After.
        wait := least(greatest(wait, base), interval '24 hours');
        perform tailcar_pause(held.destination, wait, greatest(wait, cap));
    elsif kind = 'group_busy' then
        wait := least(greatest(coalesce(wait, tailcar_backoff(base, cap, held.deferred_count)), base), interval '24 hours');
    elsif wait is not null then
        wait := least(greatest(wait, interval '0'), interval '1000 years');
    else
        wait := jitter * case ending
            when 'defer' then tailcar_backoff(base, cap, held.deferred_count)
            when 'block' then tailcar_backoff(base, '1 minute', held.blocked_count)
            else tailcar_backoff(coalesce(held.backoff_base, base), coalesce(held.backoff_cap, cap), held.attempt_count - 1)
        end;
    end if;
    error := left(coalesce(error, 'unknown'), 2000);
    if kind = 'group_busy' then
        ended := tailcar_pause_group(job_id collate "C", token, held.attempt_count, held.redrive_generation, wait, error collate "C");
    else
        ended := tailcar_give_back(job_id, token, held.attempt_count, held.redrive_generation, ending, wait, error,
                                   case when reason collate "C" ~ '^[A-Z][A-Z0-9_]*$' then reason else 'UNNAMED' end);
    end if;

    state := case ended.outcome when 'dead' then 'dead' else 'retrying' end;
    action := case when ended.outcome <> 'waiting' then 'DELETE'
                   when tailcar_resend(held.job_type, job_id, held.redrive_generation, ended.due) then 'DELETE'
                   else 'KEEP'
              end;
end
$$;

create or replace function tailcar_wait_in_outbox(job_type text, job_id text, generation integer, queue text, due timestamptz)
    returns boolean
    language plpgsql volatile security definer
    set enable_seqscan = off
as $$
begin
    -- `make smoke` needs the messages of its jobs in the queue, to purge them.
    if (due <= clock_timestamp() + interval '1 minute' or job_type = 'tailcar-smoke')
       and not exists (select from lane where destination = queue and paused_until > now())
       and (job_type = 'tailcar-smoke' or not exists (select from tailcar_limit where destination = queue and rate is not null)) then
        return false;
    end if;
    return tailcar_resend(job_type, job_id, generation, due);
end
$$;
comment on function tailcar_wait_in_outbox is
    'Calls tailcar_resend if the job waits for more than a minute, or its destination is paused or has a rate.';

create function tailcar_forget_groups() returns bigint
    language plpgsql volatile
as $$
declare
    released bigint;
begin
    -- Waits for every call of tailcar_admit, and keeps the next ones out.
    lock table tailcar_limit;
    set constraints job_lines_up immediate;
    with parked as (
        select job_id, ready_at from job where finished_at is null and ready_at is not null
    ), freed as (
        update job
           set group_name = null, ready_at = null, next_attempt_at = coalesce(ready_at, next_attempt_at)
         where job_id = any(array(select job_id from parked union select job_id from tailcar_turn))
        returning job_id, tailcar_event_id(job_type, job_id, redrive_generation) as event_id,
                  greatest(next_attempt_at, enqueued_at) as due
    ), announced as (
        update outbox_event as event
           set status = 'NEW', send_round = send_round + 1, published_at = null, attempt_count = 0, next_attempt_at = due
          from freed
          join parked using (job_id)
         where event.event_id = freed.event_id and dead_reason is null
    ), forgotten as (
        delete from tailcar_turn where job_id = any(array(select job_id from freed))
    )
    select count(*) into released from parked;
    delete from tailcar_limit;
    delete from tailcar_group_look;
    delete from tailcar_admission;
    delete from tailcar_group_note as note
     where not exists (select from tailcar_turn where (destination, group_name) = (note.destination, note.group_name));
    return released;
end
$$;
comment on function tailcar_forget_groups is
    'For a rollback to a release without groups: takes every job out of its group, removes all limits, and returns how many jobs were parked.';

create function tailcar_turn_of(id text) returns json
    language plpgsql stable
    set enable_seqscan = off
as $$
declare
    turn tailcar_turn;
    rule tailcar_limit;
    seen record;
begin
    select * into turn from tailcar_turn where job_id = id and state = 'waiting';
    if not found then
        return null;
    end if;
    select * into rule from tailcar_limit where destination = turn.destination;
    seen := tailcar_look(turn.destination, turn.group_name, rule, 1, now());
    if seen.waits_for is null and rule.rate is not null then
        select case when room <= 0 then 'destination_rate' end, case when room <= 0 then look_at end
          into seen.waits_for, seen.look_at
          from tailcar_rate_room(turn.destination, '', rule.rate, rule.period, now());
    end if;
    return json_build_object(
        'waits_for', coalesce(seen.waits_for, 'admission'),
        'holder', seen.holder,
        'holder_state', (select tailcar_state(status, enqueued_at, dead_reason, dismissed_at) from job where job_id = seen.holder),
        'until', case when seen.waits_for is not null then seen.look_at end,
        'ahead', (select count(*)
                    from (select from tailcar_turn
                           where (destination, state, group_name) = (turn.destination, 'waiting', turn.group_name)
                             and place < turn.place
                           limit 2000) as ahead));
end
$$;
comment on function tailcar_turn_of is 'What the group of a job that is due and parked waits for. Null for any other job.';

create function tailcar_long_groups(most integer) returns table (destination text, group_name text)
    language sql stable
as $$
    -- A sample of 2,000 pages has the long ones. The index has the short ones, even if the table is mostly empty space.
    select destination, group_name
      from (select job_id, destination, group_name
              from tailcar_turn
                   tablesample system (least(2000 * 8192.0 / (pg_relation_size('tailcar_turn') + 1), 1) * 100) repeatable (0)
             where state = 'waiting'
             union
            select job_id, tailcar_limit.destination, group_name
              from tailcar_limit
             cross join lateral (select job_id, group_name
                                   from tailcar_turn
                                  where destination = tailcar_limit.destination and state = 'waiting'
                                  order by group_name, place
                                  limit 100) as first
             where is_limited) as seen
     group by destination, group_name
     order by count(*) desc, destination, group_name
     limit most
$$;
comment on function tailcar_long_groups is 'The groups with the most jobs that wait for their turn, the longest first.';

do $$
declare
    name text;
begin
    foreach name in array '{tailcar_hold_back, tailcar_admit, tailcar_pause_group, tailcar_fail, tailcar_wait_in_outbox,
                            tailcar_forget_groups, tailcar_turn_of, tailcar_long_groups}'::text[] loop
        execute format('alter function %I set search_path = pg_catalog, %I, pg_temp', name, current_schema());
    end loop;
end
$$;
alter function tailcar_hold_back set enable_seqscan = off;

revoke execute on function tailcar_admit, tailcar_hold_back, tailcar_pause_group from public;
grant execute on function tailcar_admit, tailcar_hold_back to tailcar_relay;
grant execute on function tailcar_pause_group to tailcar_consumer;
grant select, insert, update on tailcar_limit to tailcar_reconciler, tailcar_collector;
grant select on tailcar_turn, tailcar_limit, tailcar_group_note, tailcar_group_look, tailcar_admission
    to tailcar_relay, tailcar_monitor, tailcar_api, tailcar_operator;
