-- A job that has succeeded says how long it ran.

alter table job add column ran_ms bigint;
