-- A redriven job keeps the id of a workflow that it may have started.

alter table job
    add column workflow_generation integer not null default 0,
    add column keeps_workflow      boolean not null default false;
