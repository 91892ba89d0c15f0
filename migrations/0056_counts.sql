-- What the verdict and the console need to know of job types, backlogs and schedules. The reconciler writes it, so that neither
-- a job nor a page pays for the counting.

create table tailcar_type_throughput (
    job_type        text collate "C" not null,
    start           timestamptz not null,
    succeeded       bigint not null,
    failed          bigint not null,
    timed           bigint not null,
    waited_ms       bigint not null,
    longest_wait_ms bigint not null,
    ran_ms          bigint not null,
    longest_run_ms  bigint not null,
    counted_at      timestamptz not null default now(),
    primary key (job_type, start)
);
create index tailcar_type_throughput_by_time on tailcar_type_throughput (start);

create table tailcar_backlog (
    destination text collate "C" not null,
    measured_at timestamptz not null default now(),
    jobs        bigint not null,
    job_type    text,
    type_share  double precision,
    group_name  text,
    group_share double precision,
    primary key (destination, measured_at)
);

alter table tailcar_schedule
    add column skipped_tick timestamptz,
    add column skipped_at   timestamptz;
