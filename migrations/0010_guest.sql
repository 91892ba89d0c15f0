-- A run on a developer's machine can tell whether the outbox belongs to a deployed stack.

create table tailcar_runner (
    only_row boolean not null default true,
    is_local boolean not null,

    constraint tailcar_runner_pkey primary key (only_row),
    constraint tailcar_runner_has_one_row check (only_row)
);
