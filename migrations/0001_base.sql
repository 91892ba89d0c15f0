-- The baseline: the tables of the first release. schema/outbox/tables has them as they are today, with comments.

create table artifact (
    key        text collate "C" not null,
    state      text collate "C" not null default 'PENDING',
    owner      text        not null,
    sha256     text,
    size_bytes bigint,
    created_at timestamptz not null default clock_timestamp(),
    delete_at  timestamptz,
    deleted_at timestamptz,

    constraint artifact_pkey primary key (key),
    constraint artifact_key_and_state unique (key, state),
    constraint artifact_key_fits_s3 check (octet_length(key) between 1 and 1024),
    constraint artifact_state_is_known check (state in ('PENDING', 'REFERENCED', 'RECLAIMED')),
    constraint artifact_referenced_is_measured
        check (state <> 'REFERENCED' or (sha256 is not null and size_bytes is not null)),
    constraint artifact_reclaimed_is_deleted check ((state = 'RECLAIMED') = (delete_at is not null)),
    constraint artifact_deleted_was_reclaimed check (deleted_at is null or state = 'RECLAIMED'),
    constraint artifact_sha256_is_hex check (octet_length(sha256) = 64 and sha256 !~ '[^0-9a-f]'),
    constraint artifact_size_not_negative check (size_bytes >= 0)
);

-- For the sweeper, whose queries stay cheap however many artifacts there are.
create index artifact_pending on artifact (created_at) where state = 'PENDING';
create index artifact_to_delete on artifact (delete_at) where state = 'RECLAIMED';

create table collection_window (
    dataset        text collate "C" not null,
    window_start   timestamptz not null,
    generation     integer     not null default 1,
    session_date   date        not null,
    content_digest text        not null,
    bar_count      integer     not null,
    artifact_key   text collate "C",
    artifact_state text collate "C" generated always as (case when artifact_key is not null then 'REFERENCED' end) stored,
    backfilled     boolean     not null default false,
    collected_at   timestamptz not null default clock_timestamp(),
    corrected_at   timestamptz,

    constraint collection_window_pkey primary key (dataset, window_start),
    constraint collection_window_on_the_minute check (date_trunc('minute', window_start, 'UTC') = window_start),
    constraint collection_window_start_is_readable
        check (window_start between '1677-09-22T00:00:00Z' and '2262-04-11T00:00:00Z'),
    constraint collection_window_generation_positive check (generation >= 1),
    constraint collection_window_digest_is_hex check (octet_length(content_digest) = 64 and content_digest !~ '[^0-9a-f]'),
    constraint collection_window_bars_have_artifact check ((bar_count > 0) = (artifact_key is not null)),
    constraint collection_window_bar_count_not_negative check (bar_count >= 0),
    constraint collection_window_corrected_after_first check ((generation > 1) = (corrected_at is not null)),
    constraint collection_window_artifact_fkey foreign key (artifact_key, artifact_state) references artifact (key, state)
);

-- The windows of one trading day, in order.
create index collection_window_by_session on collection_window (dataset, session_date, window_start);

-- Free space on each page keeps claims and completions HOT: they write no index.
create table job (
    job_id             text collate "C" not null,
    job_type           text        not null,
    destination        text collate "C" not null,
    status             text        not null default 'PENDING',
    attempt_count      integer     not null default 0,
    max_attempts       integer     not null,
    blocked_count      integer     not null default 0,
    deferred_count     integer     not null default 0,
    next_attempt_at    timestamptz not null default now(),
    claimed_by         uuid,
    lease_until        timestamptz,
    redrive_generation integer     not null default 0,
    payload            jsonb       not null,
    artifact_key       text collate "C",
    artifact_offset    bigint,
    artifact_length    bigint,
    artifact_state     text collate "C" generated always as (case when artifact_key is not null then 'REFERENCED' end) stored,
    dataset            text collate "C",
    window_start       timestamptz,
    window_generation  integer,
    max_age            interval,
    dead_reason        text,
    last_error         text,
    last_requeued_at   timestamptz,
    requeue_count      integer     not null default 0,
    dismissed_at       timestamptz,
    trace_header       text,
    created_at         timestamptz not null default now(),
    -- Not now(), the start of the writer's transaction: after a long one the job could be expired at once.
    enqueued_at        timestamptz not null default clock_timestamp(),
    finished_at        timestamptz,

    constraint job_pkey primary key (job_id),
    constraint job_artifact_fkey foreign key (artifact_key, artifact_state) references artifact (key, state)
) with (fillfactor = 50, autovacuum_vacuum_scale_factor = 0.01, autovacuum_vacuum_threshold = 1000, autovacuum_vacuum_cost_delay = 0);

-- None of these indexes uses status, which each claim changes: claims would no longer be HOT updates.
-- Unfinished work, oldest first: the reconciler and the age gauge.
create index job_unfinished on job (destination, enqueued_at) where finished_at is null;
-- Dead jobs by age, for the operator's filters.
create index job_dead on job (finished_at, job_id) where dead_reason is not null;
-- Dead jobs that wait for a person: gauges and the operator's filters.
create index job_awaits_operator on job (destination, finished_at, job_id) where dead_reason <> 'STALE' and dismissed_at is null;
-- Dead jobs that need nobody: gauges.
create index job_settled on job (finished_at, job_id) where dead_reason = 'STALE' or dismissed_at is not null;

create table job_failure (
    job_id             text collate "C" not null,
    redrive_generation integer     not null,
    attempt            integer     not null,
    error              text        not null,
    failed_at          timestamptz not null default clock_timestamp(),

    constraint job_failure_pkey primary key (job_id, redrive_generation, attempt)
);

create table outbox_event (
    event_id           text collate "C" not null,
    job_id             text collate "C",
    event_type         text        not null,
    destination        text collate "C" not null,
    redrive_generation integer     not null,
    body               text        not null,
    attributes         jsonb,
    ordering_key       text collate "C",
    external_id        text collate "C",
    trace_header       text,
    status             text        not null default 'NEW',
    attempt_count      integer     not null default 0,
    next_attempt_at    timestamptz not null default now(),
    sequence           bigint      not null generated always as identity,
    send_round         integer     not null default 0,
    dead_reason        text,
    last_error         text,
    created_at         timestamptz not null default now(),
    published_at       timestamptz,

    constraint outbox_event_pkey primary key (event_id)
) with (fillfactor = 45, autovacuum_vacuum_scale_factor = 0, autovacuum_vacuum_threshold = 1000, autovacuum_vacuum_cost_delay = 0);

-- What a lane has to send, in order; events that were sent are not in it.
create index outbox_event_new on outbox_event (destination, next_attempt_at, sequence) where status = 'NEW';
-- Dead events for people and gauges.
create index outbox_event_dead on outbox_event (destination) where dead_reason is not null;
-- Only events for others are in these, so that they cost the others nothing. What a FIFO queue gets next:
create index outbox_event_ordered on outbox_event (destination, coalesce(ordering_key, event_id), sequence)
    where status = 'NEW' and destination like '%.fifo';
-- A publisher's repeats.
create unique index outbox_event_external_id on outbox_event (destination, external_id) where external_id is not null;
-- Events that the janitor may remove, oldest first.
create index outbox_event_retirable on outbox_event (published_at) where published_at is not null and job_id is null;

create table lane (
    destination   text collate "C" not null,
    lease_token   uuid,
    lease_until   timestamptz,
    failure_count integer     not null default 0,
    retry_at      timestamptz,
    last_error    text,
    pause_count   integer     not null default 0,
    paused_until  timestamptz,

    constraint lane_pkey primary key (destination),
    constraint lane_lease_is_whole check ((lease_token is null) = (lease_until is null)),
    constraint lane_failure_count_not_negative check (failure_count >= 0),
    constraint lane_backs_off_after_failure check ((failure_count = 0) = (retry_at is null)),
    constraint lane_pause_has_end check ((pause_count = 0) = (paused_until is null))
) with (fillfactor = 50, autovacuum_vacuum_scale_factor = 0, autovacuum_vacuum_threshold = 100);

create table quarantined_message (
    message_id    text collate "C" not null,
    queue         text        not null,
    body          text,
    -- Not jsonb, which refuses some text that a sender can write.
    attributes    json        not null,
    receive_count integer,
    reason        text        not null,
    detail        text        not null,
    first_seen_at timestamptz not null default now(),
    last_seen_at  timestamptz not null default now(),

    constraint quarantined_message_pkey primary key (message_id),
    constraint quarantined_message_id_not_empty check (message_id <> ''),
    constraint quarantined_message_reason_is_a_word check (reason ~ '^[A-Z][A-Z0-9_]*$'),
    constraint quarantined_message_receive_count_positive check (receive_count >= 1),
    constraint quarantined_message_seen_in_order check (first_seen_at <= last_seen_at)
);

create table operator_action (
    action_id bigint      not null generated always as identity,
    action    text        not null,
    who       text        not null,
    why       text        not null,
    selection jsonb       not null,
    dry_run   boolean     not null,
    result    jsonb       not null,
    acted_at  timestamptz not null default now(),

    constraint operator_action_pkey primary key (action_id),
    constraint operator_action_is_known check (action in ('REDRIVE', 'DISMISS')),
    constraint operator_action_who_not_empty check (who <> ''),
    constraint operator_action_why_not_empty check (why <> '')
);
-- The actions on one job.
create index operator_action_result on operator_action using gin (result jsonb_path_ops);
