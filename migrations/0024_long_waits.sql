-- Counts how often a message has come back from the dead-letter queue.

alter table outbox_event add column return_count integer;
