-- Workers record where they send an event queue's events, so that they notice when they disagree.
alter table lane add column senders jsonb not null default '{}';
