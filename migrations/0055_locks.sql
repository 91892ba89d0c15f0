-- A worker takes the jobs of a crashed worker before its backlog.

alter table lane
    add column expedited_until    timestamptz not null default '-infinity',
    add column expedited_sequence bigint      not null default 0;
