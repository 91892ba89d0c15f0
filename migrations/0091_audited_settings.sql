-- The audit log gets entries for changes of a limit and of the retention, with the host that caused them.

alter table operator_action
    drop constraint operator_action_is_known,
    add constraint operator_action_is_known
        check (action in ('REDRIVE', 'DISMISS', 'CANCEL', 'RUN_NOW', 'PAUSE', 'RESUME', 'DELETE', 'COPY', 'LIMIT', 'RETENTION'));

alter table tailcar_host add column name text, add column retention interval;

alter table tailcar_retention add column retention interval;
