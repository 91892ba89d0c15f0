-- The database knows the job types, so a writer in SQL need not repeat them.

create table tailcar_job_type (
    job_type     text collate "C" primary key,
    destination  text collate "C" not null,
    max_attempts integer     not null,
    max_age      interval,
    backoff_base interval    not null,
    backoff_cap  interval    not null,
    schedules    text[]      not null,
    digest       text        not null,
    held_until   timestamptz not null,
    replaced     text[]      not null default '{}'
);
