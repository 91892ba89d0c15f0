alter table price_trigger
    add column notice_count integer not null default 0,
    add column notified text,
    add constraint price_trigger_notified_is_known check (notified in ('MOVE', 'CAUSE', 'WITHDRAWAL')) not valid;
comment on column price_trigger.notice_count is 'How many notices were enqueued about the trigger.';
comment on column price_trigger.notified is 'What the last of them told; null if there was none.';
