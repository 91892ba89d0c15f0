-- no-transaction
-- For listing and searching integration events. The events of jobs get no entry.
create index concurrently if not exists outbox_event_for_others on tailcar_outbox.outbox_event (sequence)
    where event_type = 'tailcar-event';
