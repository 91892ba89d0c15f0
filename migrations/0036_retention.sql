-- The outbox stays small: a job that has succeeded keeps its row until its retention ends, but not its event.

create table tailcar_retention (
    only_row      boolean     primary key default true constraint tailcar_retention_has_one_row check (only_row),
    trimmed_until timestamptz not null default now(),
    caught_up_at  timestamptz not null default now()
);
comment on table tailcar_retention is 'How far the janitor has got. Its first run writes the row, so older jobs keep their events.';
comment on column tailcar_retention.trimmed_until is 'Jobs that succeeded later still have their events.';
comment on column tailcar_retention.caught_up_at is 'When a run last left nothing to do.';

-- These functions spell tailcar_event_ids out, since each call of that starts a query of its own.

create function tailcar_trim_events(most bigint, out jobs bigint, out events bigint)
    language plpgsql volatile
    set plan_cache_mode = force_generic_plan
    set enable_seqscan = off
    set enable_bitmapscan = off
    set enable_sort = off
    set jit = off
as $$
declare
    -- Sessions keep their plans, and those made for a tiny outbox would read all of the next backlog.
    kept  constant integer := 10000;
    since timestamptz;
    until timestamptz;
begin
    select trimmed_until into since from tailcar_retention for update;
    select coalesce(dismissed_at, finished_at) into until
      from job
     where finished_at is not null and dead_reason is null and coalesce(dismissed_at, finished_at) > since
     order by coalesce(dismissed_at, finished_at) desc
    offset kept limit 1;

    -- One statement, so that the event of a job that was deleted and enqueued again meanwhile is not seen.
    with succeeded as (
        select job_type, job_id, redrive_generation, coalesce(dismissed_at, finished_at) as at
          from job
         where finished_at is not null and dead_reason is null
           and coalesce(dismissed_at, finished_at) > since and coalesce(dismissed_at, finished_at) <= until
         order by coalesce(dismissed_at, finished_at)
         fetch first (most) rows with ties
    ), trimmed as (
        delete from outbox_event
         where event_id = any(array(select tailcar_event_id(job_type, job_id, generate_series(0, redrive_generation))
                                      from succeeded
                                     -- The row of an integration event is what keeps its id taken.
                                     where job_type <> 'tailcar-event'))
           and status = 'PUBLISHED'
        returning true
    )
    select count(*), (select count(*) from trimmed), max(at) into jobs, events, until from succeeded;
    update tailcar_retention set trimmed_until = until where jobs > 0;
end
$$;
comment on function tailcar_trim_events is
    'Deletes the sent events of the next jobs that have succeeded, except for the newest 10,000 jobs. An event that it '
    'misses, because that was still NEW or its job committed late, goes with its job.';

create function tailcar_remove_jobs(age interval, most bigint, out jobs bigint, out events bigint)
    language plpgsql volatile
    set plan_cache_mode = force_generic_plan
    set enable_seqscan = off
    set enable_bitmapscan = off
    set enable_sort = off
    set jit = off
as $$
begin
    with expired as (
        select job.ctid, own.count
          from job
         cross join lateral (
               select count(*), bool_or(event.status = 'NEW') as is_unsent
                 from outbox_event as event
                where event_id = any(array(select tailcar_event_id(job.job_type, job.job_id,
                                                                   generate_series(0, job.redrive_generation))))) as own
         where coalesce(dismissed_at, finished_at) < now() - age
           and finished_at is not null
           and (dead_reason is null or dead_reason = 'STALE' or dismissed_at is not null)
           and own.is_unsent is not true
         order by coalesce(dismissed_at, finished_at)
         limit most
           for update of job skip locked
    ), removed as (
        delete from job where ctid = any(array(select ctid from expired)) returning true
    )
    select (select count(*) from removed), coalesce(sum(count), 0) into jobs, events from expired;
end
$$;
comment on function tailcar_remove_jobs is
    'Deletes the oldest jobs that nobody needs any more, unless one of their events is NEW, and counts their events.';

create or replace function tailcar_delete_events() returns trigger
    language plpgsql security definer
    set enable_seqscan = off
as $$
begin
    if tg_op = 'TRUNCATE' then
        delete from outbox_event where job_id is not null;
        delete from job_failure;
    else
        delete from outbox_event
         where event_id = any(array(select tailcar_event_id(job_type, job_id, generate_series(0, redrive_generation)) from deleted));
        delete from job_failure where job_id = any(array(select job_id from deleted));
    end if;
    return null;
end
$$;
comment on function tailcar_delete_events is
    'Deletes the events and failures of deleted jobs. A foreign key would run a query for each job.';

create function tailcar_oldest_snapshot(out holder text, out since timestamptz, out jobs bigint) returns setof record
    language sql volatile
as $$
    with holders (holder, xid, is_cause) as (
        -- A transaction that has written holds back every snapshot that is taken meanwhile, in any database.
        select concat('process ', pid, ' of the user ' || usename, ' in the database ' || datname), xid, is_cause
          from pg_stat_activity
         cross join lateral (values (backend_xid, true), (backend_xmin, false)) as held (xid, is_cause)
         where (is_cause or datname is null or datname = current_database())
           and pid not in (select pid from pg_stat_progress_vacuum)
        union all
        select format('the %s replication slot %s', case when active then 'active' else 'inactive' end, slot_name), xmin, false
          from pg_replication_slots
        union all
        select format('the prepared transaction %L in the database %s', gid, database), transaction, true from pg_prepared_xacts
    ), oldest as (
        select holder, age(xid) from holders where xid is not null order by 2 desc, is_cause desc limit 1
    )
    -- Only a superuser may see when another user's transaction began. But a row is counted here each minute.
    select holder, min(counted_at), coalesce(sum(done.jobs), 0)::bigint
      from oldest
      join tailcar_throughput as counted on age(counted.xmin) < oldest.age
     cross join lateral (select sum(value::bigint) from jsonb_each_text(succeeded)) as done (jobs)
     group by holder
$$;
comment on function tailcar_oldest_snapshot is
    'What keeps vacuum from removing dead rows, since when at least, and how many jobs and integration events were done '
    'meanwhile. It looks back a day at most.';

do $$
declare
    name text;
begin
    foreach name in array '{tailcar_trim_events, tailcar_remove_jobs, tailcar_delete_events, tailcar_oldest_snapshot}'::text[] loop
        execute format('alter function %I set search_path = pg_catalog, %I, pg_temp', name, current_schema());
    end loop;
end
$$;

grant select, insert, update on tailcar_retention to tailcar_janitor;
grant select on tailcar_retention to tailcar_api, tailcar_operator;

-- Each vacuum rewrites nearly all of job_pkey, so it should remove many entries at once. A user's own value stays.
do $$
begin
    if exists (select from pg_class where oid = 'job'::regclass and 'autovacuum_vacuum_scale_factor=0.01' = any(reloptions)) then
        alter table job set (autovacuum_vacuum_scale_factor = 0.1);
    end if;
end
$$;

-- In the order in which a failed attempt locks them.
lock table job, job_failure;
alter table job_failure drop constraint job_failure_job_fkey;
