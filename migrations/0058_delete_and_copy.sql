-- Operators can delete finished jobs, and copy a job with a corrected payload.

alter table operator_action
    drop constraint operator_action_is_known,
    add constraint operator_action_is_known
        check (action in ('REDRIVE', 'DISMISS', 'CANCEL', 'RUN_NOW', 'PAUSE', 'RESUME', 'DELETE', 'COPY'));
