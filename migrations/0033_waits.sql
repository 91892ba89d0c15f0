-- The console charts how long jobs take from when they are due.

alter table tailcar_throughput add column waited jsonb not null default '{}';
