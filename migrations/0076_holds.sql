-- Who runs each destination now, and with which declarations.

create table tailcar_host (
    host_id       uuid primary key,
    is_worker     boolean     not null,
    seen_at       timestamptz not null,
    contact_since timestamptz not null,
    held_until    timestamptz not null,
    applied_at    timestamptz,
    applied_to    text,
    scheduled     text[]
) with (fillfactor = 30);

create table tailcar_hold (
    host_id     uuid             not null references tailcar_host on delete cascade,
    destination text collate "C" not null,
    runs        boolean          not null,
    digest      text             not null,
    limits      jsonb            not null,
    job_types   jsonb            not null,
    began_at    timestamptz      not null,
    primary key (host_id, destination)
);

create table tailcar_worker_destination (
    destination text collate "C" primary key,
    retention   interval    not null,
    seen_at     timestamptz not null
);

alter table tailcar_job_type add column held_digest text;
alter table tailcar_limit add column held_digest text;
