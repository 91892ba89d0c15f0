-- What people need to find and steer jobs, and how far the periodic ones are enqueued.

alter table job add column job_key text collate "C";

alter table lane add column paused_by text;

alter table operator_action
    drop constraint operator_action_is_known,
    add constraint operator_action_is_known check (action in ('REDRIVE', 'DISMISS', 'CANCEL', 'RUN_NOW', 'PAUSE', 'RESUME'));

create table tailcar_schedule (
    job_type       text collate "C" not null,
    enqueued_until timestamptz not null,

    constraint tailcar_schedule_pkey primary key (job_type)
);
