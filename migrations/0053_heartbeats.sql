-- Each worker keeps a row. Writing it proves that the database takes commits, which a renewal that changes nothing does not.

create table tailcar_worker (
    worker_id       uuid        primary key,
    host            text        not null,
    pid             bigint      not null,
    version         text        not null,
    service_version text,
    destinations    jsonb       not null,
    is_beside_stack boolean     not null,
    lease           interval    not null,
    running         integer     not null,
    job_ids         text[]      not null,
    suspect_id      text,
    suspect_until   timestamptz,
    started_at      timestamptz not null,
    seen_at         timestamptz not null,
    has_stopped     boolean     not null
) with (fillfactor = 30);
