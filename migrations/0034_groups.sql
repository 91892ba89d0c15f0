-- Jobs in groups.

alter table job
    add column group_name text collate "C",
    add column ready_at   timestamptz;

create table tailcar_turn (
    job_id      text collate "C" primary key,
    destination text collate "C" not null,
    group_name  text collate "C" not null,
    job_type    text collate "C" not null,
    place       bigint           not null,
    state       text collate "C" not null,
    enqueued_at timestamptz      not null,
    wake_at     timestamptz,
    admitted_at timestamptz
) with (autovacuum_vacuum_scale_factor = 0.01, autovacuum_vacuum_threshold = 1000, autovacuum_vacuum_cost_delay = 0);
create index tailcar_turn_in_group on tailcar_turn (destination, state, group_name, place);
create index tailcar_turn_to_wake on tailcar_turn (destination, wake_at, place) where wake_at is not null;

create table tailcar_group_note (
    destination text collate "C" not null,
    note_id     bigint generated always as identity,
    group_name  text collate "C" not null,
    noted_at    timestamptz not null default clock_timestamp(),
    primary key (destination, note_id)
) with (autovacuum_vacuum_scale_factor = 0, autovacuum_vacuum_threshold = 1000, autovacuum_vacuum_cost_delay = 0);
