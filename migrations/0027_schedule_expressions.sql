-- A schedule that is new, or back after it was removed, has missed no tick.

alter table tailcar_schedule add column expressions text[];
