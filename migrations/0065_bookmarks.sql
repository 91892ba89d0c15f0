-- Admission reads on from bookmarks, so its cost does not grow with the dead rows that an old snapshot keeps.

-- This waits for every call of tailcar_admit, and keeps the next ones out.
lock table tailcar_limit;

create table tailcar_bookmark (
    destination    text collate "C" not null,
    bookmark_id    bigint generated always as identity,
    taken_at       timestamptz not null default clock_timestamp(),
    taken_by       xid8 not null default pg_current_xact_id(),
    notes_seen     pg_snapshot,
    wakes_from     timestamptz not null,
    looks_from     timestamptz not null,
    counts_from    timestamptz not null,
    events_from    timestamptz not null,
    unstarted_from timestamptz not null,
    primary key (destination, bookmark_id)
) with (autovacuum_vacuum_scale_factor = 0, autovacuum_vacuum_threshold = 1000, autovacuum_vacuum_cost_delay = 0);
comment on table tailcar_bookmark is
    'Where the live rows of a destination begin, in the indexes that tailcar_admit reads. A destination has a bookmark only while '
    'many dead rows lie before them. Deleting one costs only time.';
comment on column tailcar_bookmark.bookmark_id is
    'A bookmark is replaced and never updated, because finding an updated row means passing all its old versions.';
comment on column tailcar_bookmark.taken_by is
    'A bookmark counts only while this is its xmin. So one that was edited, or restored into a server with other transaction ids, '
    'is ignored.';
comment on column tailcar_bookmark.notes_seen is
    'The notes that this snapshot saw have all been deleted. Null if admission has yet to catch up with the notes.';
comment on column tailcar_bookmark.wakes_from is 'No turn has an earlier wake_at, unless a note says so.';
comment on column tailcar_bookmark.looks_from is 'No group is queued for an earlier look.';
comment on column tailcar_bookmark.counts_from is 'The rows of tailcar_admission before this time have expired and are deleted.';
comment on column tailcar_bookmark.events_from is
    'No event was due earlier. One that commits late still passes tailcar_hold_back before it is sent.';
comment on column tailcar_bookmark.unstarted_from is 'The jobs that the destination''s rate admitted earlier have all started.';

create table tailcar_group_bookmark (
    destination text collate "C" not null,
    group_name  text collate "C" not null,
    bookmark_id bigint generated always as identity,
    taken_at    timestamptz not null default clock_timestamp(),
    taken_by    xid8 not null default pg_current_xact_id(),
    turns_seen  pg_snapshot not null,
    waiting     int8multirange not null,
    admitted    int8multirange not null,
    pausing     int8multirange not null,
    held        int8multirange not null,
    timed_from  timestamptz not null,
    primary key (destination, group_name, bookmark_id)
) with (autovacuum_vacuum_scale_factor = 0, autovacuum_vacuum_threshold = 1000, autovacuum_vacuum_cost_delay = 0);
comment on table tailcar_group_bookmark is
    'Where the live turns of a group were in one snapshot. tailcar_catch_up adds those that have changed since, so a bookmark of '
    'any age hides no turn. It is replaced and checked as a tailcar_bookmark is, and deleting one costs only time.';
comment on column tailcar_group_bookmark.bookmark_id is
    'The group''s rows in tailcar_group_look and tailcar_admission all have a higher version than this.';
comment on column tailcar_group_bookmark.waiting is
    'These ranges cover the places of the waiting turns. The next two do so for their states.';
comment on column tailcar_group_bookmark.held is 'These ranges cover the turns that are retrying, pausing or dead.';
comment on column tailcar_group_bookmark.timed_from is 'No turn of tailcar_timed_turns is due earlier.';

-- The rows of these two tables change with every job. Under a fixed key, each look-up would pass all their old versions.
alter table tailcar_group_look add column version bigint not null default 0;
alter table tailcar_group_look
    alter column version set default nextval('tailcar_group_bookmark_bookmark_id_seq'),
    drop constraint tailcar_group_look_pkey,
    add primary key (destination, group_name, version);
comment on column tailcar_group_look.version is
    'It lets a look-up skip the rows that died before the group''s bookmark. Only tailcar_admit writes here, and keeps one row '
    'for a group.';

alter table tailcar_admission add column version bigint not null default 0;
alter table tailcar_admission
    alter column version set default nextval('tailcar_group_bookmark_bookmark_id_seq'),
    drop constraint tailcar_admission_pkey,
    add primary key (destination, group_name, version, admitted_at);
comment on column tailcar_admission.version is
    'It lets a look-up skip the rows that died before the group''s bookmark. tailcar_add_counts keeps one row for a group and '
    'time.';

-- Reading from a bookmark.

create function tailcar_bookmark_of(queue text) returns tailcar_bookmark
language plpgsql stable
as $$
declare
    mark tailcar_bookmark;
begin
    select (newest.bookmark).* into mark
      from (select bookmark, xmin = taken_by::xid as is_intact
              from tailcar_bookmark as bookmark
             where destination = queue collate "C"
             order by bookmark_id desc
             limit 1) as newest
     where is_intact;
    return case when found then mark else tailcar_blank_bookmark(queue) end;
end
$$;
comment on function tailcar_bookmark_of is 'The bookmark of a destination, or else a blank one.';

create function tailcar_blank_bookmark(queue text) returns tailcar_bookmark
language sql immutable parallel safe
as $$
    select (queue, null, null, null, null, '-infinity', '-infinity', '-infinity', '-infinity', '-infinity')::tailcar_bookmark
$$;
comment on function tailcar_blank_bookmark is 'A bookmark without an id, from which every index is read from its start.';

create function tailcar_group_bookmark_of(queue text, name text) returns setof tailcar_group_bookmark
language sql stable
as $$
    select (newest.bookmark).*
      from (select bookmark, xmin = taken_by::xid as is_intact
              from tailcar_group_bookmark as bookmark
             where destination = queue and group_name = name
             order by bookmark_id desc
             limit 1) as newest
     where is_intact
$$;
comment on function tailcar_group_bookmark_of is 'The bookmark of a group as it was taken, if it has one.';

create function tailcar_unseen(seen pg_snapshot, reader xid8) returns table (first_id xid8, last_id xid8)
language sql immutable parallel safe
as $$
    select id, id from pg_snapshot_xip(seen) as id
     union all
    select reader, reader where reader < pg_snapshot_xmax(seen)
     union all
    select coalesce(pg_snapshot_xmax(seen), '0'), null
$$;
comment on function tailcar_unseen is
    'The ranges of the transactions whose rows a snapshot may have missed: those that were open, the reader itself, which went on '
    'writing, and all later ones. So a late commit is found at once, and a long transaction holds no position back.';

create function tailcar_new_notes(mark tailcar_bookmark) returns table (row_id tid)
language sql stable
as $$
    select note.ctid
      from tailcar_unseen(mark.notes_seen, mark.taken_by)
     cross join lateral (select ctid
                           from tailcar_group_note
                          where destination = mark.destination
                            and noted_by between first_id and coalesce(last_id, '9223372036854775807')
                          order by noted_by) as note
$$;
comment on function tailcar_new_notes is 'The notes of a destination, read from its bookmark.';

create function tailcar_catch_up(queue text, name text) returns tailcar_group_bookmark
language plpgsql stable
as $$
declare
    -- Higher ids come from another server's dump. The bookmark has seen those turns.
    newest constant xid8 := greatest(pg_snapshot_xmax(pg_current_snapshot()), pg_current_xact_id_if_assigned());
    mark   tailcar_group_bookmark;
begin
    select * into mark from tailcar_group_bookmark_of(queue, name);
    if not found then
        return null;
    end if;
    select mark.waiting + coalesce(range_agg(spot) filter (where state = 'waiting'), '{}'),
           mark.admitted + coalesce(range_agg(spot) filter (where state = 'admitted'), '{}'),
           mark.pausing + coalesce(range_agg(spot) filter (where state = 'pausing'), '{}'),
           mark.held + coalesce(range_agg(spot) filter (where state in ('retrying', 'pausing', 'dead')), '{}'),
           least(mark.timed_from, min(wake_at) filter (where state <> 'waiting'))
      into mark.waiting, mark.admitted, mark.pausing, mark.held, mark.timed_from
      from tailcar_unseen(mark.turns_seen, mark.taken_by)
     cross join lateral (select state, int8range(place, place + 1) as spot, wake_at
                           from tailcar_turn
                          where destination = queue and group_name = name
                            and changed_by > '0' and changed_by between first_id and coalesce(last_id, newest)
                          order by changed_by) as changed;
    return mark;
end
$$;
comment on function tailcar_catch_up is
    'The bookmark of a group, widened by the turns that have changed since it was taken; null if it has none. The result holds '
    'for the caller''s snapshot, so read the turns in the same statement or stable function.';

create function tailcar_turns(queue text, name text, wanted text, places int8multirange) returns setof tailcar_turn
language sql stable
as $$
    select turn.*
      from unnest(coalesce(places, '{(,)}')) as span
     cross join lateral (select *
                           from tailcar_turn
                          where destination = queue and state = wanted and group_name = name
                            -- The place of a copy can be negative.
                            and place >= coalesce(lower(span), '-9223372036854775808')
                            and place < coalesce(upper(span), 9223372036854775807)
                          order by place) as turn
$$;
comment on function tailcar_turns is
    'The turns of a group in one state, in their order. With places from a bookmark, it reads only those.';

drop function tailcar_timed_turns;
create function tailcar_timed_turns(queue text, name text, since timestamptz default null)
returns table (place bigint, due_at timestamptz)
language sql stable
as $$
    select place, case when state <> 'waiting' then wake_at end
      from tailcar_turn
     where destination = queue and group_name = name
       and case when state <> 'waiting' then wake_at end >= coalesce(since, '-infinity')
     order by 2
$$;
comment on function tailcar_timed_turns is 'The jobs of a group that wait for a time, or to be woken after it; the earliest first.';

create function tailcar_rated_turns(queue text, since timestamptz) returns setof tailcar_turn
language sql stable
as $$
    select * from tailcar_turn where destination = queue and counted_at is not null and let_in_at >= since order by let_in_at
$$;
comment on function tailcar_rated_turns is
    'The turns that the rate of a destination has admitted since that time, the earliest first.';

drop function tailcar_next_look;
create function tailcar_next_look(queue text, since timestamptz default '-infinity', until timestamptz default 'infinity')
returns timestamptz
language plpgsql stable
as $$
begin
    return (select look_at
              from tailcar_group_look
             where destination = queue and look_at > '-infinity' and look_at between since and until
             order by look_at
             limit 1);
end
$$;
comment on function tailcar_next_look is 'When the first queued group of a destination is due for its look.';

-- Taking bookmarks.

create function tailcar_wasted_reads() returns bigint
language plpgsql
as $$
declare
    scanned constant regclass[] := array['tailcar_turn_in_group'::regclass, 'tailcar_turn_to_wake'::regclass,
                                         'tailcar_turn_to_wake_in_group'::regclass, 'tailcar_turn_let_in'::regclass,
                                         'tailcar_group_note_by_writer'::regclass, 'outbox_event_new'::regclass,
                                         'tailcar_group_look_pkey'::regclass, 'tailcar_group_look_due'::regclass,
                                         'tailcar_admission_pkey'::regclass, 'tailcar_admission_by_time'::regclass];
begin
    return (select sum(pg_stat_get_xact_tuples_returned(name) - pg_stat_get_xact_tuples_fetched(name)) from unnest(scanned) as name)
           + pg_stat_get_xact_tuples_returned('tailcar_turn_changed'::regclass);
end
$$;
comment on function tailcar_wasted_reads is
    'Counts the index entries that this session has read and that a new bookmark would spare it: those of dead rows, and those '
    'that tailcar_catch_up reads. Compare two counts only within one transaction.';

create function tailcar_places(queue text, name text, wanted text, places int8multirange) returns int8multirange
language plpgsql stable
as $$
declare
    most constant integer := 16;
begin
    return (select coalesce(range_agg(int8range(place, case when number <= most then place + 1 end)), '{}')
              from (select place, row_number() over (rows unbounded preceding) as number
                      from tailcar_turns(queue, name, wanted, places)
                     limit most + 1) as first);
end
$$;
comment on function tailcar_places is
    'Ranges that cover the turns of tailcar_turns: one for each of the first, and an open one for the rest. With a single '
    'position, a job that runs for an hour would keep all turns that end meanwhile in the way.';

create function tailcar_bookmark_group(queue text, name text) returns void
language plpgsql
as $$
declare
    former constant bigint := coalesce((select bookmark_id from tailcar_group_bookmark_of(queue, name)), 0);
begin
    -- It is one statement, so that all ranges are those of the snapshot that it stores.
    insert into tailcar_group_bookmark (destination, group_name, turns_seen, waiting, admitted, pausing, held, timed_from)
    select queue, name, pg_current_snapshot(),
           tailcar_places(queue, name, 'waiting', mark.waiting),
           tailcar_places(queue, name, 'admitted', mark.admitted),
           pauses,
           pauses + tailcar_places(queue, name, 'retrying', mark.held) + tailcar_places(queue, name, 'dead', mark.held),
           coalesce((select due_at from tailcar_timed_turns(queue, name, mark.timed_from) limit 1), 'infinity')
      from tailcar_catch_up(queue, name) as mark
     cross join tailcar_places(queue, name, 'pausing', mark.pausing) as pauses;
    delete from tailcar_group_bookmark where (destination, group_name, bookmark_id) = (queue, name, former);

    -- A group has few of these rows, so they move past the new bookmark.
    update tailcar_group_look
       set version = default
     where destination = queue and group_name = name and version >= former;
    update tailcar_admission
       set version = default
     where destination = queue and group_name = name and version >= former;
end
$$;
comment on function tailcar_bookmark_group is 'Replaces the bookmark of a group.';

create function tailcar_bookmark_destination(rule tailcar_limit, mark tailcar_bookmark, moment timestamptz) returns void
language plpgsql
as $$
begin
    if coalesce(rule.rate, rule.group_rate) is not null then
        mark.events_from := least(now(), (select next_attempt_at
                                            from outbox_event
                                           where destination = mark.destination and status = 'NEW'
                                             and next_attempt_at between mark.events_from and now()
                                           order by next_attempt_at, sequence
                                           limit 1));
    end if;
    mark.unstarted_from := least(moment, (select let_in_at
                                            from tailcar_rated_turns(mark.destination, mark.unstarted_from) as turn
                                           where not has_lapsed and (select status <> 'CLAIMED' from job where job_id = turn.job_id)
                                           limit 1));
    insert into tailcar_bookmark (destination, notes_seen, wakes_from, looks_from, counts_from, events_from, unstarted_from)
    values (mark.destination, mark.notes_seen, mark.wakes_from,
            least(moment, tailcar_next_look(mark.destination, mark.looks_from, moment)),
            mark.counts_from, mark.events_from, mark.unstarted_from);
    delete from tailcar_bookmark where (destination, bookmark_id) = (mark.destination, mark.bookmark_id);
end
$$;
comment on function tailcar_bookmark_destination is
    'Replaces the bookmark of a destination. The caller has already moved it past the notes, wakes and counts that it has dealt '
    'with.';

-- Rates.

create function tailcar_add_counts(queue text, changes tailcar_admission[]) returns void
language plpgsql
as $$
begin
    with counted as materialized (
        select change.group_name, change.admitted_at, change.jobs + coalesce(known.jobs, 0) as jobs, known.ctid as row_id
          from unnest(changes) as change
          left join lateral (select ctid, jobs
                               from tailcar_admission
                              where destination = queue and group_name = change.group_name and admitted_at = change.admitted_at
                                and version >= coalesce((select bookmark_id
                                                           from tailcar_group_bookmark_of(queue, change.group_name)), 0)
                              limit 1) as known on true
    ), replaced as (
        delete from tailcar_admission where ctid = any(array(select row_id from counted))
    )
    insert into tailcar_admission (destination, group_name, admitted_at, jobs)
    select queue, group_name, admitted_at, jobs from counted where jobs > 0;
end
$$;
comment on function tailcar_add_counts is
    'Adds jobs to rows of tailcar_admission, or takes them away. Each row may be named once, and one that is left without jobs '
    'goes.';

create or replace function tailcar_refund(queue text, ended tailcar_group_note[]) returns void
language plpgsql
as $$
begin
    perform tailcar_add_counts(queue, array(
        select (queue, counts.group_name, counts.admitted_at, -count(*), null)::tailcar_admission
          from unnest(ended)
         cross join tailcar_counts(group_name, counted_at, group_counted_at) as counts
         where is_unused or counts.admitted_at = '-infinity'
         group by counts.group_name, counts.admitted_at));
end
$$;

drop function tailcar_admitted;
create function tailcar_admitted(queue text, mark tailcar_group_bookmark default null) returns integer
language plpgsql stable
as $$
begin
    return coalesce((select jobs
                       from tailcar_admission
                      where destination = queue and group_name = '' and version >= coalesce(mark.bookmark_id, 0)
                        and admitted_at = '-infinity'),
                    0);
end
$$;
comment on function tailcar_admitted is 'How many jobs of a destination are admitted under a rate, and have not ended.';

drop function tailcar_lead_room;
create function tailcar_lead_room(queue text, admitted integer, ended integer, since timestamptz) returns integer
language plpgsql stable
as $$
declare
    untaken integer;
    lead    integer;
begin
    select count(*) filter (where tailcar_is_let_in(send_round, created_at, next_attempt_at)) into untaken
      from (select send_round, created_at, next_attempt_at
              from outbox_event
             where destination = queue and status = 'NEW' and next_attempt_at between since and now()
               and event_type <> 'tailcar-event'
             order by next_attempt_at, sequence
             limit least(admitted, 1000)) as due;
    -- As many as the consumers have in hand, or have just had.
    lead := least(greatest(admitted - untaken + ended, 10), 1000);
    return case when untaken = 0 then 2 * lead when untaken <= lead / 2 then lead - untaken else 0 end;
end
$$;
comment on function tailcar_lead_room is
    'How many jobs to admit under a rate, beside those whose events are still due. So one backlog does not take a quota long '
    'before workers can run it. A relay sends every event, so this does not hold it back.';

drop function tailcar_rate_room;
create function tailcar_rate_room(queue text, name text, rate integer, period interval, moment timestamptz,
                                  mark tailcar_group_bookmark default null, unstarted_from timestamptz default '-infinity',
                                  out room integer, out look_at timestamptz)
language plpgsql stable
as $$
declare
    most      constant integer := 20;
    admitted  integer;
    unstarted integer;
    oldest    timestamptz;
begin
    select rate - coalesce(sum(jobs) filter (where admitted_at > moment - period), 0),
           min(admitted_at) filter (where admitted_at > moment - period) + period,
           sum(jobs) filter (where admitted_at = '-infinity')
      into room, look_at, admitted
      from tailcar_admission
     where destination = queue and group_name = name and version >= coalesce(mark.bookmark_id, 0);
    -- No more than the rate may be admitted and not started. Otherwise the messages of many periods would gather while the
    -- consumer is away, and then start together.
    if room <= 0 or admitted is null or admitted + room <= rate then
        return;
    end if;
    -- Once it is clear that the consumers have work, the jobs that were not read count as not started.
    select count(*) + case when count(*) = most then greatest(admitted - max(jobs_read), 0) else 0 end, min(since)
      into unstarted, oldest
      from (select jobs_read, since
              from (select job_id, has_lapsed, row_number() over (rows unbounded preceding) as jobs_read
                      from (select job_id, has_lapsed from tailcar_rated_turns(queue, unstarted_from) where name = ''
                             union all
                            select job_id, has_lapsed from tailcar_turns(queue, name, 'admitted', mark.admitted) where name <> ''
                           ) as turns
                   ) as turn
             cross join lateral (select next_attempt_at as since
                                   from job
                                  where job_id = turn.job_id and status <> 'CLAIMED'
                                  limit 1) as job
             where not has_lapsed
             limit most) as first;
    room := least(room, rate - unstarted);
    look_at := tailcar_start_look(oldest, moment);
end
$$;
comment on function tailcar_rate_room is
    'How many jobs a rate admits now for a group or, with an empty name, for the destination. If none, when to ask again.';

drop function tailcar_destination_room;
create function tailcar_destination_room(rule tailcar_limit, ended integer, moment timestamptz, mark tailcar_bookmark,
                                         out room integer, out is_scarce boolean, out look_at timestamptz)
language plpgsql stable
as $$
declare
    counts     tailcar_group_bookmark;
    is_watched boolean;
    rated      record;
    spare      integer;
begin
    room := 1000;
    is_scarce := false;
    if coalesce(rule.rate, rule.group_rate) is null then
        return;
    end if;
    select * into counts from tailcar_group_bookmark_of(rule.destination, '');
    -- A relay's watches may have a gap between them, and one that finds the lane locked is not announced.
    is_watched := exists (select from lane where destination = rule.destination and watched_until > now() - interval '2 minutes');
    if not is_watched then
        room := least(room,
                      tailcar_lead_room(rule.destination, tailcar_admitted(rule.destination, counts), ended, mark.events_from));
        -- Taking an event leaves no note.
        look_at := case when room = 0 then moment + interval '500 ms' end;
    end if;
    if rule.rate is not null and room > 0 then
        rated := tailcar_rate_room(rule.destination, '', rule.rate, rule.period, moment, counts, mark.unstarted_from);
        room := least(room, rated.room);
        look_at := case when room <= 0 then rated.look_at end;
        -- A relay would send a whole quota to the queue, and a group that came later would wait for the next period. So as much is
        -- kept back as is under way. Not for a relay that does not watch: it would leave the consumers idle until its next run.
        if room > 0 and is_watched and rule.period > '1 minute' then
            spare := (rated.room - tailcar_admitted(rule.destination, counts)) / 2;
            is_scarce := spare <= 0;
            room := least(room, case when is_scarce then greatest(rated.room / 2, 1) else spare end);
        end if;
    end if;
end
$$;
comment on function tailcar_destination_room is 'How many jobs one call admits over all groups. If none, when to ask again.';

create or replace function tailcar_unstarted_since(queue text, name text) returns timestamptz
language plpgsql stable
as $$
declare
    places constant int8multirange := coalesce((tailcar_catch_up(queue, name)).admitted, '{[-9223372036854775808,)}');
begin
    -- The last ones start last, so while there is one, this reads little.
    return (select since
              from (select job_id
                      from tailcar_turn
                     where destination = queue and state = 'admitted' and group_name = name and place >= lower(places)
                       and not has_lapsed
                     order by place desc) as turn
             cross join lateral (select next_attempt_at as since
                                   from job
                                  where job_id = turn.job_id and status <> 'CLAIMED'
                                  limit 1) as job
             limit 1);
end
$$;

-- Groups.

create or replace function tailcar_line_up() returns trigger
language plpgsql security definer set plan_cache_mode = force_generic_plan set enable_seqscan = off
as $$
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
            -- The second is a claim that its batch has skipped, which alone leaves all counts as they were before it.
            unused := old.status <> 'CLAIMED'
                      or (new.status, new.attempt_count + 1, new.blocked_count, new.deferred_count)
                         is not distinct from ('RETRY', old.attempt_count, old.blocked_count, old.deferred_count);
        end if;
        insert into tailcar_group_note (destination, group_name, counted_at, group_counted_at, is_unused, wake_at)
        values (coalesce(new.destination, old.destination), coalesce(new.group_name, old.group_name),
                counted, group_counted, unused, wakes);
    end if;

    if tg_op = 'UPDATE' and new.ready_at is not null then
        -- If it is locked, it is being sent. The consumer then finds the job early, and parks the event.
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
$$;

drop function tailcar_wake;
create function tailcar_wake(queue text, name text, most integer, since timestamptz, moment timestamptz) returns integer
language plpgsql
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
             from ((select job_id
                      from tailcar_turn
                     where name is null and destination = queue and wake_at between since and moment
                     order by wake_at, place)
                   union all
                   (select job_id
                      from tailcar_turn
                     where destination = queue and group_name = name
                       and case when state <> 'waiting' then wake_at end between since and moment
                     order by case when state <> 'waiting' then wake_at end)) as turn
            cross join lateral (select ctid from job where job_id = turn.job_id and ready_at is not null
                                   for no key update skip locked) as locked
            limit most));
    get diagnostics woken = row_count;
    return woken;
end
$$;
comment on function tailcar_wake is
    'Lines up parked jobs whose time has come, and ends those that have expired. With a name, only the due jobs of that group.';

create function tailcar_look_at_groups(queue text, names text[], rule tailcar_limit, most integer, moment timestamptz,
                                       has_bookmarks boolean)
returns table (name text, job_ids text[], waits_for text, holder text, look_at timestamptz, due_at timestamptz)
language plpgsql stable set plan_cache_mode = force_generic_plan set jit = off
as $$
#variable_conflict use_column
declare
    marks tailcar_group_bookmark[];
    facts record;
    room  integer;
    rated record;
begin
    if has_bookmarks then
        marks := array(select (select tailcar_catch_up(queue, name) from tailcar_group_bookmark_of(queue, name))
                         from unnest(names) as name);
    end if;
    -- One statement reads all groups, since starting a statement costs more than reading a group. The case expressions and the
    -- conditions on earlier results only save reads that the rules below would not use.
    for facts in
        select name, mark, pause.job_id as paused_by, pause.wake_at as paused_until, running.free, running.job_id as full_by,
               next.job_ids, next.quiet_at,
               (select due_at from tailcar_timed_turns(queue, name, (mark).timed_from) limit 1) as due_at,
               case when rule.in_order and name <> '' and next.place is not null
                    then (select earlier.job_id
                            from (values ('retrying'), ('pausing'), ('dead')) as holding (state)
                           cross join lateral (select job_id, place
                                                 from tailcar_turns(queue, name, holding.state, (mark).held)
                                                limit 1) as earlier
                           where earlier.place < next.place
                           order by earlier.place
                           limit 1)
               end as held_by
          from (select name, marks[number] as mark from unnest(names) with ordinality as asked (name, number) offset 0) as asked
          -- A pause ends on time even if its job is locked, and so cannot be woken.
          left join lateral (select job_id, wake_at
                               from tailcar_turns(queue, name, 'pausing', (mark).pausing)
                              where (wake_at > moment) is true
                              limit 1) as pause on true
          -- Jobs without a group wait only for the rate of their destination.
         cross join lateral (select case when name <> '' then rule.concurrency - count(*)::integer end as free,
                                    min(job_id) as job_id
                               from tailcar_turns(queue, name, 'admitted', (mark).admitted)
                              where rule.concurrency is not null and name <> '') as running
          left join lateral (-- It reads one more, to know whether any are left.
                             select array_agg(job_id) as job_ids, min(place) as place, null::timestamptz as quiet_at
                               from (select job_id, place
                                       from tailcar_turns(queue, name, 'waiting', (mark).waiting)
                                      where (rule.quiet is null or name = '') and (running.free <= 0) is not true
                                      limit greatest(least(most, running.free), 0) + 1) as first
                             having count(*) > 0
                              union all
                             select array[(select job_id
                                             from tailcar_turn
                                            where (destination, state, group_name, place) = (queue, 'waiting', name, newest))],
                                    newest, quiet_at
                               from (select max(place), least(max(enqueued_at) + rule.quiet, min(enqueued_at) + rule.at_most)
                                       from tailcar_turns(queue, name, 'waiting', (mark).waiting)
                                      where rule.quiet is not null and name <> '' and (running.free <= 0) is not true
                                      group by job_type
                                      order by 2, 1
                                      limit 1) as of_type (newest, quiet_at)) as next on true
    loop
        name := facts.name;
        due_at := facts.due_at;
        job_ids := null;
        waits_for := case when facts.paused_by is not null then 'pause'
                          when facts.free <= 0 then 'concurrency'
                          when facts.held_by is not null then 'order'
                          when facts.quiet_at > moment then 'quiet'
                     end;
        holder := case waits_for when 'pause' then facts.paused_by
                                 when 'concurrency' then facts.full_by
                                 when 'order' then facts.held_by
                  end;
        look_at := case waits_for when 'pause' then facts.paused_until when 'quiet' then facts.quiet_at end;
        room := least(most, facts.free);

        if waits_for is null and facts.job_ids is not null and name <> '' and rule.group_rate is not null then
            rated := tailcar_rate_room(queue, name, rule.group_rate, rule.group_period, moment, facts.mark);
            room := least(room, rated.room);
            if room <= 0 then
                waits_for := 'group_rate';
                look_at := rated.look_at;
            end if;
        end if;
        if waits_for is null then
            -- Once the group is full, the end of one of its jobs leaves a note.
            look_at := case when cardinality(facts.job_ids) > room and room is distinct from facts.free then moment end;
            job_ids := facts.job_ids[:room];
        end if;
        return next;
    end loop;
end
$$;
comment on function tailcar_look_at_groups is
    'The rules: which jobs of each group may run now, or what it waits for and which job holds it. Also when to look again, '
    'unless a note will say so, and when the first of its jobs that wait for a time is due.';

create or replace function tailcar_look(queue text, name text, rule tailcar_limit, most integer, moment timestamptz,
                                        out job_ids text[], out waits_for text, out holder text, out look_at timestamptz)
language plpgsql stable
as $$
begin
    select seen.job_ids, seen.waits_for, seen.holder, seen.look_at into job_ids, waits_for, holder, look_at
      from tailcar_look_at_groups(queue, array[name], rule, most, moment, false) as seen;
end
$$;
comment on function tailcar_look is 'A look at one group for the console, whose role reads no bookmarks.';

create or replace function tailcar_merge(newest text, moment timestamptz) returns boolean
language plpgsql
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
                    cross join tailcar_catch_up(turn.destination, turn.group_name) as live
                    cross join lateral (values ('retrying', live.held), ('waiting', live.waiting)) as merging (state, places)
                    cross join lateral (select job_id
                                          from tailcar_turn
                                         where (destination, state, group_name) = (turn.destination, merging.state, turn.group_name)
                                           and place >= lower(coalesce(merging.places, '{[-9223372036854775808,)}'))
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

drop function tailcar_choose;
create function tailcar_choose(rule tailcar_limit, name text, due timestamptz, most integer, moment timestamptz, again timestamptz,
                               out job_ids text[], out look_at timestamptz)
language plpgsql
as $$
declare
    is_full constant boolean := tailcar_wake(rule.destination, name, most, due, moment) = most;
    seen    record;
begin
    select * into seen from tailcar_look_at_groups(rule.destination, array[name], rule, most, moment, true);
    look_at := seen.due_at;
    if seen.due_at <= moment then
        -- If fewer were woken, any that are left are locked.
        look_at := case when is_full then moment else again end;
        if is_full and name <> '' and (rule.in_order or rule.quiet is not null) then
            -- Any of the others may be the first in order, or the latest.
            return;
        elsif rule.in_order and name <> '' then
            perform from tailcar_timed_turns(rule.destination, name, seen.due_at)
              where due_at <= moment and place < (select place from tailcar_turn where job_id = seen.job_ids[1])
              limit 1;
            if found then
                return;
            end if;
        end if;
    end if;
    job_ids := seen.job_ids;
    look_at := least(look_at, seen.look_at);
end
$$;
comment on function tailcar_choose is
    'For a group with parked jobs whose time has come: wakes them, looks again, and returns the jobs to admit. Also when the '
    'group needs its next look: again if a job is locked, and at the latest when another one is due.';

create or replace function tailcar_let_in(rule tailcar_limit, job_ids text[], moment timestamptz) returns text[]
language plpgsql
as $$
declare
    let_in  text[];
    changes tailcar_admission[];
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
        returning job_id, tailcar_event_id(job_type, job_id, redrive_generation) as event_id
    ), turned as (
        update tailcar_turn
           set state = 'admitted', wake_at = null, changed_by = default,
               admitted_at = coalesce(admitted_at, moment), let_in_at = moment,
               counted_at = tailcar_counted_at(rule.period, clock_timestamp()),
               group_counted_at = case when group_name <> '' then tailcar_counted_at(rule.group_period, clock_timestamp()) end
         where job_id = any(array(select job_id from admitted))
        returning group_name, counted_at, group_counted_at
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
    )
    select array(select job_id from admitted),
           array(select (rule.destination, counts.group_name, counts.admitted_at, count(*), null)::tailcar_admission
                   from turned
                  cross join tailcar_counts(group_name, counted_at, group_counted_at) as counts
                  where coalesce(rule.rate, rule.group_rate) is not null
                  group by counts.group_name, counts.admitted_at)
      into let_in, changes;
    if changes <> '{}' then
        perform tailcar_add_counts(rule.destination, changes);
    end if;
    return let_in;
end
$$;

create or replace function tailcar_unlocked_jobs(queue text, name text, most bigint) returns text[]
language plpgsql
as $$
declare
    places constant int8multirange := (tailcar_catch_up(queue, name)).waiting;
begin
    return array(
        select locked.job_id
          from (select job_id from tailcar_turns(queue, name, 'waiting', places) limit most + 1000) as turn
         cross join lateral (select job_id from job where job_id = turn.job_id for no key update skip locked) as locked
         limit most);
end
$$;

create function tailcar_queue_looks(mark tailcar_bookmark, served text[], times timestamptz[], noted tailcar_group_look[],
                                    moment timestamptz) returns void
language plpgsql
as $$
begin
    with changed as materialized (
        select wanted.group_name, wanted.look_at, known.ctid as row_id
          from (select group_name, look_at, true as is_served from unnest(served, times) as next (group_name, look_at)
                 union all
                select group_name, look_at, false from unnest(noted) where group_name not in (select unnest(served))) as wanted
          left join lateral (select ctid, look_at
                               from tailcar_group_look
                              where destination = mark.destination and group_name = wanted.group_name
                                and version >= coalesce((select bookmark_id
                                                           from tailcar_group_bookmark_of(mark.destination, wanted.group_name)
                                                          where mark.bookmark_id is not null), 0)
                              limit 1) as known on true
         where is_served or (known.look_at <= moment) is not true
    ), replaced as (
        delete from tailcar_group_look where ctid = any(array(select row_id from changed where row_id is not null))
    )
    -- A note that has committed late may be older than the bookmark.
    insert into tailcar_group_look (destination, group_name, look_at)
    select mark.destination, group_name, greatest(look_at, mark.looks_from) from changed where look_at is not null;
end
$$;
comment on function tailcar_queue_looks is
    'Gives the served groups their next times. A noted group that was not served is queued, and keeps its place if it was due '
    'already.';

drop function tailcar_serve_groups;
create function tailcar_serve_groups(rule tailcar_limit, mark tailcar_bookmark, noted tailcar_group_look[], room integer,
                                     is_scarce boolean, moment timestamptz, out admitted integer, out names text[])
language plpgsql
as $$
#variable_conflict use_variable
declare
    -- How long to wait for a job that a writer or an operator has locked.
    again   constant timestamptz := moment + interval '100 ms';
    -- Some have nothing to admit, so a small room takes more groups than it could serve.
    most    constant integer := case when room > 0 then greatest(room, 100) else 0 end;
    share   integer;
    name    text;
    batch   text[];
    seen    record;
    since   timestamptz;
    times   timestamptz[] := '{}';
    chosen  text[] := '{}';
    let_in  text[] := '{}';
    missing bigint;
    others  text[];
begin
    names := array(select group_name
                     from ((select group_name, look_at, true as is_queued
                              from tailcar_group_look
                             where destination = rule.destination and look_at > '-infinity'
                               and look_at between mark.looks_from and moment
                             order by look_at
                             limit most)
                           union all
                           select group_name, look_at, false from unnest(noted)) as due
                    group by group_name
                    order by coalesce(min(look_at) filter (where is_queued), min(look_at)), group_name
                    limit most);
    share := greatest(room / nullif(cardinality(names), 0), 1);
    <<serving>>
    while room > 0 and cardinality(times) < cardinality(names) loop
        share := least(share, room);
        -- The room is enough for all of these, even if each takes its whole share.
        batch := names[cardinality(times) + 1 : cardinality(times) + least(room / share, 100)];
        for seen in select *
                      from tailcar_look_at_groups(rule.destination, batch, rule, share, moment, mark.bookmark_id is not null)
        loop
            exit serving when clock_timestamp() > moment + interval '1 second' and times <> '{}';
            if seen.due_at <= moment then
                select * into seen.job_ids, seen.look_at from tailcar_choose(rule, seen.name, seen.due_at, share, moment, again);
            else
                seen.look_at := least(seen.look_at, seen.due_at);
            end if;
            if seen.job_ids is not null and rule.quiet is not null and seen.name <> '' then
                if not tailcar_merge(seen.job_ids[1], moment) then
                    times := times || again;
                    continue;
                end if;
            end if;
            if seen.job_ids is not null and is_scarce then
                since := tailcar_unstarted_since(rule.destination, seen.name);
                if since is not null then
                    times := times || tailcar_start_look(since, moment);
                    continue;
                end if;
            end if;
            times := times || seen.look_at;
            chosen := chosen || seen.job_ids;
            room := room - coalesce(cardinality(seen.job_ids), 0);
        end loop;
    end loop;
    names := names[:cardinality(times)];

    if cardinality(chosen) > 0 then
        let_in := tailcar_let_in(rule, chosen, moment);
    end if;
    if cardinality(let_in) < cardinality(chosen) then
        for name, missing in select (select group_name from tailcar_turn where job_id = id), count(*)
                               from (select unnest(chosen) except select unnest(let_in)) as locked (id)
                              group by 1
        loop
            -- A deleted job has left a note.
            continue when array_position(names, name) is null;
            -- Where it does not matter which job runs, the next ones take the turns of those that are locked.
            others := case when name = '' or rule.in_order is not true and rule.quiet is null
                           then tailcar_let_in(rule, tailcar_unlocked_jobs(rule.destination, name, missing), moment)
                      end;
            let_in := let_in || others;
            times[array_position(names, name)] := case when cardinality(others) = missing then moment else again end;
        end loop;
    end if;

    perform tailcar_queue_looks(mark, names, times, noted, moment);
    admitted := cardinality(let_in);
end
$$;
comment on function tailcar_serve_groups is
    'Admits up to room jobs of the groups that are noted or due for a look, the same number of each, and returns how many and the '
    'groups that it has served. A group with more goes to the back, and one that was not reached is queued. Scarce room is only '
    'for groups whose admitted jobs have all started.';

create function tailcar_take_notes(mark tailcar_bookmark, moment timestamptz,
                                   out noted tailcar_group_look[], out ended tailcar_group_note[], out wake_at timestamptz,
                                   out seen pg_snapshot)
language plpgsql
as $$
declare
    most constant integer := 10000;
begin
    with taken as (
        delete from tailcar_group_note where ctid = any(array(select row_id from tailcar_new_notes(mark) limit most)) returning *
    )
    select array(select (mark.destination, group_name, least(min(noted_at), moment), null)::tailcar_group_look
                   from taken
                  group by group_name),
           array(select row(taken.*)::tailcar_group_note from taken where is_unused is not null),
           min(taken.wake_at), case when count(*) < most then pg_current_snapshot() end
      into noted, ended, wake_at, seen
      from taken;
end
$$;
comment on function tailcar_take_notes is
    'Deletes the next notes of a destination. Returns their groups, the notes of admissions that have ended, and their earliest '
    'wake_at. If it has left none, it also returns the snapshot in which it read them.';

create function tailcar_expire_counts(rule tailcar_limit, since timestamptz, moment timestamptz) returns timestamptz
language plpgsql
as $$
declare
    most    constant integer := 10000;
    until   constant timestamptz := moment - greatest(rule.period, rule.group_period, '0');
    expired integer;
begin
    delete from tailcar_admission
     where ctid = any(array(
           select ctid
             from tailcar_admission
            where destination = rule.destination and jobs > 0 and admitted_at > '-infinity' and admitted_at between since and until
            order by admitted_at
            limit most));
    get diagnostics expired = row_count;
    return case when expired < most then greatest(since, until) else since end;
end
$$;
comment on function tailcar_expire_counts is
    'Deletes the next rows of tailcar_admission whose period is over, and returns the time from which to go on.';

create or replace function tailcar_admit(queue text, out admitted integer, out wait interval, out may_send boolean,
                                         out has_rate boolean, out is_used boolean)
language plpgsql security definer
set plan_cache_mode = force_generic_plan set enable_seqscan = off set enable_bitmapscan = off set enable_sort = off set jit = off
set lock_timeout = '5s'
as $$
declare
    -- The lane is not enough: workers have none, and a relay may outlive its lease.
    is_alone constant boolean := pg_try_advisory_xact_lock(hashtext('tailcar_admit'), hashtext(queue));
    moment   constant timestamptz := clock_timestamp();
    rule     tailcar_limit;
    wasted   bigint;
    stored   tailcar_bookmark;
    mark     tailcar_bookmark;
    until    timestamptz;
    woken    integer;
    notes    record;
    free     record;
    served   text[] := '{}';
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

    wasted := tailcar_wasted_reads();
    stored := tailcar_bookmark_of(queue);
    mark := stored;
    -- After a quiet minute, reading from the start shows whether the dead rows are still there.
    if stored.taken_at not between moment - interval '1 minute' and moment then
        mark := tailcar_blank_bookmark(queue);
        mark.bookmark_id := stored.bookmark_id;
    end if;
    -- Dead rows lie in the future too, such as the expiry of each job that has run. So a bookmark also limits the view ahead.
    until := case when mark.bookmark_id is null then 'infinity' else moment + interval '1 second' end;

    if has_rate then
        -- What is admitted would be sent only after all of these.
        may_send := cardinality(tailcar_hold_back(array(
            select event_id
              from (select event_id, send_round, created_at, next_attempt_at
                      from outbox_event
                     where destination = queue and status = 'NEW' and next_attempt_at between mark.events_from and now()
                     order by next_attempt_at, sequence
                     limit 1000) as due
             where not tailcar_is_let_in(send_round, created_at, next_attempt_at)))) < 1000;
    end if;
    woken := tailcar_wake(queue, null, 1000, mark.wakes_from, moment);

    notes := tailcar_take_notes(mark, moment);
    mark.notes_seen := notes.seen;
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

    -- A job that is still to be woken, although none was, is locked.
    next := least(next, case when woken = 0 and wakes <= moment then moment + interval '100 ms' else wakes end,
                  nullif(until, 'infinity'));
    perform tailcar_keep_bookmarks(rule, stored, mark, served, notes.noted, tailcar_wasted_reads() - wasted, moment);
    wait := case when not may_send or notes.seen is null then '0'
                 when exists (select from tailcar_new_notes(mark)) then '0'
                 else next - clock_timestamp()
            end;
    is_used := rule.is_limited is true or notes.noted <> '{}' or admitted > 0;
end
$$;

create function tailcar_keep_bookmarks(rule tailcar_limit, stored tailcar_bookmark, mark tailcar_bookmark, served text[],
                                       noted tailcar_group_look[], wasted bigint, moment timestamptz) returns void
language plpgsql
as $$
declare
    -- Taking a bookmark costs about as much as reading this many dead rows.
    price    constant integer := 50;
    is_worth constant boolean := wasted > price * (2 + greatest(cardinality(served), cardinality(noted)));
    name     text;
begin
    if is_worth then
        -- The group without a name has the counts of the whole destination.
        for name in select '' union select unnest(served) union (select group_name from unnest(noted) limit 1000) loop
            perform tailcar_bookmark_group(mark.destination, name);
        end loop;
    end if;
    -- A bookmark must also move back if a turn has committed late, with a time before it.
    if is_worth or mark.wakes_from < stored.wakes_from then
        perform tailcar_bookmark_destination(rule, mark, moment);
        if date_trunc('minute', stored.taken_at) is distinct from date_trunc('minute', moment) then
            delete from tailcar_bookmark where destination = mark.destination and taken_at < moment;
            delete from tailcar_group_bookmark where destination = mark.destination and taken_at < moment - interval '1 hour';
        end if;
    elsif stored.bookmark_id is not null and mark.taken_at is null then
        -- Reading from the start was cheap, so the old snapshot has ended.
        delete from tailcar_bookmark where destination = mark.destination;
        delete from tailcar_group_bookmark where destination = mark.destination;
    end if;
end
$$;
comment on function tailcar_keep_bookmarks is
    'Ends an admission: replaces the bookmarks that it has used if it wasted many reads, and removes those that are no longer '
    'needed. So a destination beside no old snapshot seldom has one.';

-- The two polls.

create or replace function tailcar_due_destinations(queues text[], recent interval) returns text[]
language plpgsql stable
set plan_cache_mode = force_generic_plan set enable_seqscan = off set enable_bitmapscan = off set enable_sort = off set jit = off
set lock_timeout = '5s'
as $$
begin
    -- With "order by", since the index that serves it is then the only choice, whatever the statistics.
    return (
        select array_agg(queue)
          from unnest(queues) as queue
         cross join tailcar_bookmark_of(queue) as mark
         where exists (select from tailcar_new_notes(mark))
            or (select true
                  from tailcar_turn
                 where destination = queue collate "C" and wake_at between mark.wakes_from and now()
                 order by wake_at
                 limit 1)
            or (select applied_until < 'infinity' from tailcar_limit where destination = queue collate "C")
            or (select paused_until > now() from lane where destination = queue collate "C") is not true
               and ((select true
                       from outbox_event
                      where destination = queue collate "C" and status = 'NEW'
                        and next_attempt_at between coalesce(now() - recent, '-infinity') and now()
                      order by next_attempt_at, sequence
                      limit 1)
                    or (select true
                          from tailcar_group_look
                         where destination = queue collate "C" and look_at > '-infinity'
                           and look_at between mark.looks_from and now()
                         order by look_at
                         limit 1)));
end
$$;

create or replace function tailcar_expects_work(queues text[], for_workers text[], within interval) returns boolean
language plpgsql stable security definer
set plan_cache_mode = force_generic_plan set enable_seqscan = off set enable_bitmapscan = off set enable_sort = off set jit = off
as $$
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

        -- Admission keeps its books during a pause too, but no job waits for that.
        if can_take and (rule.applied_until < 'infinity'
                         or exists (select from tailcar_new_notes(mark))
                         or (select true
                               from tailcar_turn
                              where destination = queue
                                and wake_at between mark.wakes_from and case when is_open then horizon else now() end
                              order by wake_at
                              limit 1))
           or is_open and (select true
                             from outbox_event
                            where destination = queue and status = 'NEW' and next_attempt_at <= horizon
                            order by next_attempt_at, sequence
                            limit 1)
           -- Groups stay due while their destination's rate is spent.
           or is_open and tailcar_next_look(queue, mark.looks_from, horizon) is not null
                      and ((tailcar_destination_room(rule, 0, now(), mark)).look_at > horizon) is not true
           or tailcar_has_job_in_flight(queue, queue = any(for_workers), is_open, horizon)
        then
            return true;
        end if;
    end loop;
    return false;
end
$$;

grant select on tailcar_bookmark to tailcar_relay;

do $$
declare
    name text;
begin
    foreach name in array '{line_up, admit, due_destinations, expects_work}'::text[] loop
        execute format('alter function %I set search_path = pg_catalog, %I, pg_temp', 'tailcar_' || name, current_schema());
    end loop;
end
$$;
