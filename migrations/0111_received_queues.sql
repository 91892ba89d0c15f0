-- The state of each queue that a pipeline receives. Until now only its last error was stored, and shown for a minute.
create table tailcar_received_queue (
    queue         text collate "C" primary key,
    poll_expected boolean     not null default false,
    polled_at     timestamptz not null default now(),
    error         text,
    failed_at     timestamptz,
    has_unstored  boolean     not null default false
);

delete from tailcar_start_failure where starts_with(destination, 'queue:');
