-- Admission reads on from bookmarks, so its cost does not grow with the dead rows that an old snapshot keeps.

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

-- The rows of these two tables change with every job. Under a fixed key, each look-up would pass all their old versions.
alter table tailcar_group_look add column version bigint not null default 0;
alter table tailcar_group_look
    alter column version set default nextval('tailcar_group_bookmark_bookmark_id_seq'),
    drop constraint tailcar_group_look_pkey,
    add primary key (destination, group_name, version);

alter table tailcar_admission add column version bigint not null default 0;
alter table tailcar_admission
    alter column version set default nextval('tailcar_group_bookmark_bookmark_id_seq'),
    drop constraint tailcar_admission_pkey,
    add primary key (destination, group_name, version, admitted_at);
