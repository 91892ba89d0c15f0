-- Records what a writer has asked for and what it has left out. An existing job has no such record, so it matches any repeat of
-- its key, and keeps its attempts and its max_age.
alter table job
    add column requested_at timestamptz,
    add column requested_delay interval,
    add column is_cancelled_by_service boolean not null default false,
    add column awaits_max_attempts boolean not null default false,
    add column awaits_max_age boolean not null default false;
