-- A consumer that cannot start leaves its error where people look.

create table tailcar_start_failure (
    destination text collate "C" primary key,
    error       text        not null,
    failed_at   timestamptz not null default now()
);
