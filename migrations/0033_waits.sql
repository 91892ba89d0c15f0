-- The console charts how long jobs take from when they are due.

alter table tailcar_throughput add column waited jsonb not null default '{}';
comment on column tailcar_throughput.waited is
    'By destination, the jobs that succeeded, and the milliseconds from due to done: of all of them, and of the longest.';
