-- Schedules that a service sets at run time, and the view through which they are read.

create table tailcar_stored_schedule (
    job_type       text collate "C" not null,
    key            text collate "C" not null,
    ends_at        timestamptz      not null default 'infinity',
    version        bigint           not null,
    cron           text             not null,
    zone           text             not null,
    payload        jsonb            not null,
    unset_fields   jsonb,
    group_name     text collate "C",
    changed_at     timestamptz      not null,
    enqueued_until timestamptz,
    next_tick      timestamptz,
    due_at         timestamptz,
    recent_ticks   timestamptz[]    not null default '{}',
    recent_job_ids text[]           not null default '{}',
    skipped_tick   timestamptz,
    skipped_at     timestamptz,
    error          text,
    failed_at      timestamptz,
    primary key (job_type, key, ends_at)
) with (autovacuum_vacuum_threshold = 1000, autovacuum_vacuum_scale_factor = 0.1, autovacuum_vacuum_cost_delay = 0);

create index tailcar_stored_schedule_due on tailcar_stored_schedule (due_at) where due_at is not null;
create index tailcar_stored_schedule_by_progress on tailcar_stored_schedule (enqueued_until) where enqueued_until > '-infinity';
create index tailcar_stored_schedule_failing on tailcar_stored_schedule (failed_at) where failed_at is not null;
create index tailcar_stored_schedule_skipping on tailcar_stored_schedule (skipped_at) where skipped_at is not null;

create view tailcar_schedule_detail as
select job_type, key, cron, zone, payload, group_name, unset_fields, changed_at,
       least(next_tick, (select min(tick) from unnest(recent_ticks) as tick
                          where tick > statement_timestamp() and due_at is not null)) as next_tick,
       (select max(tick) from unnest(recent_ticks) as tick where tick <= statement_timestamp()) as last_tick,
       (select job_id from unnest(recent_ticks, recent_job_ids) as recent (tick, job_id)
         where tick <= statement_timestamp() order by tick desc limit 1) as last_job_id,
       error, failed_at, due_at, skipped_tick, skipped_at
  from tailcar_stored_schedule
 where ends_at = 'infinity';
