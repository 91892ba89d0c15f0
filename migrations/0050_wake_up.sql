-- A relay that runs on demand. Nothing else reads or writes any of this.

create table tailcar_wake_up (
    only_row    boolean     not null default true,
    holder      text,
    lease_until timestamptz not null,
    received    bigint      not null,
    awake_until timestamptz not null,
    constraint tailcar_wake_up_pkey primary key (only_row),
    constraint tailcar_wake_up_has_one_row check (only_row)
) with (autovacuum_vacuum_scale_factor = 0, autovacuum_vacuum_threshold = 1000);
