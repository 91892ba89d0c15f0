-- The limits of destinations, and the admission of parked jobs by them.

create table tailcar_limit (
    destination   text collate "C" primary key,
    concurrency   integer check (concurrency > 0),
    in_order      boolean not null,
    quiet         interval,
    at_most       interval,
    group_rate    integer check (group_rate > 0),
    group_period  interval,
    rate          integer check (rate > 0),
    period        interval,
    digest        text        not null,
    held_until    timestamptz not null,
    replaced      text[]      not null default '{}',
    applied_until timestamptz not null default '-infinity',
    applied_id    text collate "C" not null default '',
    is_limited    boolean     not null generated always as (coalesce(concurrency, group_rate, rate) is not null) stored
);

create table tailcar_group_look (
    destination text collate "C" not null,
    group_name  text collate "C" not null,
    look_at     timestamptz not null,
    primary key (destination, group_name)
) with (autovacuum_vacuum_scale_factor = 0, autovacuum_vacuum_threshold = 1000, autovacuum_vacuum_cost_delay = 0);
-- The conditions of this index and the next keep a search by name from using them, whatever the statistics say.
create index tailcar_group_look_due on tailcar_group_look (destination, look_at) where look_at > '-infinity';

create table tailcar_admission (
    destination text collate "C" not null,
    group_name  text collate "C" not null,
    admitted_at timestamptz not null,
    jobs        integer     not null,
    primary key (destination, group_name, admitted_at)
) with (autovacuum_vacuum_scale_factor = 0, autovacuum_vacuum_threshold = 1000, autovacuum_vacuum_cost_delay = 0);
create index tailcar_admission_by_time on tailcar_admission (destination, admitted_at) where jobs > 0;
