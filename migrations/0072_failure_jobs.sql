-- A failure job records the death that it is about.

alter table job add column death jsonb;
