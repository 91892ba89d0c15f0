-- Results, steps and parts. A job that uses none of them has only nulls in the new columns.

alter table job
    add column parent_id text collate "C",
    add column part_size bigint;
create index job_by_parent on job (parent_id, job_id) where parent_id is not null;

alter table outbox
    add column parent_id text collate "C",
    add column part_size bigint,
    add column is_parent boolean not null default false,
    add column step      integer not null default 0;

alter table job_success
    add column parent_id text collate "C",
    add column part_size bigint,
    add column result    jsonb;

alter table job_death
    add column parent_id                text collate "C",
    add column is_cancelled_with_parent boolean not null default false;
create index job_death_by_parent on job_death (parent_id, finished_at) where parent_id is not null;

alter table tailcar_turn add column has_steps boolean not null default false;

create table job_step (
    job_id     text collate "C" primary key,
    step       integer not null,
    checkpoint jsonb not null,
    done       bigint,
    total      bigint,
    stepped_at timestamptz not null,
    claimed_by uuid not null
) with (fillfactor = 50, autovacuum_vacuum_threshold = 1000, autovacuum_vacuum_scale_factor = 0.1, autovacuum_vacuum_cost_delay = 0);

create table job_waiting (
    job_id              text collate "C" primary key,
    destination         text collate "C" not null,
    job_type            text collate "C" not null,
    waiting_since       timestamptz not null default clock_timestamp(),
    run_at              timestamptz not null,
    max_attempts        integer not null,
    max_age             interval,
    awaits_max_attempts boolean not null,
    awaits_max_age      boolean not null,
    redrive_generation  integer not null,
    workflow_generation integer not null,
    send_round          integer not null,
    is_ready            boolean not null default false
) with (autovacuum_vacuum_threshold = 1000, autovacuum_vacuum_scale_factor = 0, autovacuum_vacuum_cost_delay = 0);
create index job_waiting_by_age on job_waiting (destination, waiting_since);

create table job_parent (
    job_id      text collate "C" primary key,
    destination text collate "C" not null,
    depth       integer not null,
    counts_dead boolean not null,
    released_at timestamptz,
    parts       bigint not null default 0,
    succeeded   bigint not null default 0,
    dead        bigint not null default 0,
    holding     bigint not null default 0,
    cancelled   bigint not null default 0,
    size        bigint not null default 0,
    size_done   bigint not null default 0
) with (fillfactor = 70, autovacuum_vacuum_threshold = 1000, autovacuum_vacuum_scale_factor = 0.1, autovacuum_vacuum_cost_delay = 0);

create table job_part_note (
    destination text collate "C" not null,
    parent_id   text collate "C" not null,
    note_id     uuid not null default gen_random_uuid(),
    noted_at    timestamptz not null default clock_timestamp(),
    parts       bigint not null default 0,
    succeeded   bigint not null default 0,
    dead        bigint not null default 0,
    holding     bigint not null default 0,
    cancelled   bigint not null default 0,
    size        bigint not null default 0,
    size_done   bigint not null default 0,
    primary key (destination, parent_id, note_id)
) with (autovacuum_vacuum_threshold = 1000, autovacuum_vacuum_scale_factor = 0, autovacuum_vacuum_cost_delay = 0);

alter type tailcar_answer
    add attribute parent_id  text collate "C",
    add attribute step       integer,
    add attribute checkpoint jsonb,
    add attribute parts      jsonb;

create or replace view tailcar_job_detail as
select job.job_id, job.job_type, job.destination, job.job_key, job.group_name, job.payload, job.payload_bytes, job.ordering_key,
       job.trace_header, job.artifact_key, job.artifact_offset, job.artifact_length, job.dataset, job.window_start,
       job.window_generation, job.death, job.created_at, job.requested_at, job.requested_delay,
       case when success.job_id is not null then 'SUCCEEDED' when dead.job_id is not null then 'DEAD'
            when waiting.job_id is not null then 'WAITING' else outbox.status
       end as status,
       coalesce(outbox.enqueued_at, success.enqueued_at, dead.enqueued_at, waiting.run_at) as enqueued_at,
       coalesce(success.finished_at, dead.finished_at) as finished_at,
       coalesce(outbox.attempt_count, success.attempt_count, dead.attempt_count, 0) as attempt_count,
       coalesce(outbox.max_attempts, success.max_attempts, dead.max_attempts, waiting.max_attempts) as max_attempts,
       coalesce(outbox.max_age, success.max_age, dead.max_age, waiting.max_age) as max_age,
       coalesce(outbox.blocked_count, dead.blocked_count, 0) as blocked_count,
       coalesce(outbox.deferred_count, success.deferred_count, dead.deferred_count, 0) as deferred_count,
       coalesce(outbox.requeue_count, success.requeue_count, 0) as requeue_count,
       coalesce(outbox.redrive_generation, success.redrive_generation, dead.redrive_generation, waiting.redrive_generation)
           as redrive_generation,
       coalesce(outbox.workflow_generation, success.workflow_generation, dead.workflow_generation, waiting.workflow_generation)
           as workflow_generation,
       coalesce(outbox.last_error, success.last_error, dead.last_error) as last_error,
       coalesce(outbox.last_ending, dead.last_ending) as last_ending,
       coalesce(outbox.turn_group, dead.turn_group) as turn_group,
       outbox.is_parked is true as is_parked, outbox.next_attempt_at, outbox.claimed_by, outbox.lease_until,
       outbox.last_requeued_at, outbox.unrunnable_count, outbox.unrunnable_since,
       success.ran_ms, dead.dead_reason, dead.dismissed_at, dead.is_cancelled_by_service is true as is_cancelled_by_service,
       case when dead.dead_reason = 'UNSENDABLE' then 'DEAD'
            when coalesce(outbox.sent_at, success.finished_at, dead.sent_at) is not null then 'PUBLISHED'
            when outbox.job_id is not null then 'NEW'
       end as message_status,
       coalesce(outbox.sent_at, success.sent_at, dead.sent_at) as sent_at, outbox.send_at, outbox.send_error,
       job.parent_id, job.part_size, success.result
  from job
  left join outbox on outbox.job_id = job.job_id
  left join job_success as success on (success.created_at, success.job_id) = (job.created_at, job.job_id)
  left join job_death as dead on dead.job_id = job.job_id
  left join job_waiting as waiting on waiting.job_id = job.job_id;

create or replace view jobs as
select job_id, job_type, destination, job_key, group_name, payload, status, attempt_count, max_attempts, dead_reason, last_error,
       created_at, enqueued_at, next_attempt_at, finished_at, dismissed_at, ran_ms, message_status, parent_id, result
  from tailcar_job_detail;
