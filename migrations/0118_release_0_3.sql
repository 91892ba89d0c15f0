-- A schedule's progress says by which time zone rules it was made, so that a build with newer rules can take it over.
alter table tailcar_schedule add column utc_offsets jsonb;

alter table tailcar_stored_schedule
    add column utc_offset bigint,
    add column zone_rules text collate "C" not null default '';

create index tailcar_stored_schedule_by_rules on tailcar_stored_schedule (zone_rules) where zone <> 'UTC' and failed_at is null;

-- A worker holds no job that it has not claimed, so nothing hides a job but its lease.
-- A branch with a condition of its own would keep the planner from merging the two indexes in order.
create or replace view tailcar_messages as
select job_id as id, destination, send_at is not null as is_unsent, send_at, sequence, send_round, true as is_job,
       lease_until as held_until, xmax <> 0 and xmax <> xmin as may_be_locked,
       greatest(enqueued_at, next_attempt_at) as due_since, send_failures, send_error, ordering_key, trace_header,
       job_type, redrive_generation, null::text as body, null::jsonb as attributes
  from outbox
 union all
select event_id, destination, status = 'NEW', next_attempt_at, sequence, send_round, false,
       null::timestamptz, false,
       created_at, attempt_count, last_error, ordering_key, trace_header,
       null::text collate "C", null::integer, body, attributes
  from integration_event;

alter table outbox drop column hidden_until;

alter table job_failure
    add column started_at timestamptz,
    add column was_idle boolean not null default false;

alter type tailcar_answer add attribute needs text;

alter table job
    add column moved_from text collate "C",
    add column former_parent_id text collate "C",
    add column has_inherited_group boolean;

alter table job_parent
    add column parent_id text collate "C",
    add column parts_digest bytea,
    add column original_id text collate "C";

-- The released ones may be millions, and none of their parts is unfinished.
update job_parent set parent_id = (select parent_id from job where job_id = job_parent.job_id) where depth > 1 and released_at is null;

create index job_parent_nested on job_parent (parent_id) where parent_id is not null;

alter table job_waiting add column moved_from text collate "C";

create index job_waiting_moved on job_waiting (destination, moved_from) where moved_from is not null;

alter table job_part_note
    add column noted_by xid8 not null default pg_current_xact_id(),
    drop constraint job_part_note_pkey,
    add primary key (destination, parent_id, noted_by, note_id);

create index job_part_note_by_writer on job_part_note (destination, noted_by) where noted_by > '0';

alter table tailcar_turn rename column has_steps to is_irreplaceable;

-- The old rows have met the narrower check.
alter table operator_action
    drop constraint operator_action_is_known,
    add constraint operator_action_is_known
        check (action in ('REDRIVE', 'DISMISS', 'CANCEL', 'RUN_NOW', 'MOVE', 'SIGNAL', 'PAUSE', 'RESUME', 'DELETE', 'COPY', 'LIMIT',
                          'RETENTION'))
        not valid;

create table job_signal (
    job_id     text collate "C" not null,
    name       text collate "C" not null,
    value      jsonb,
    decided_at timestamptz not null default clock_timestamp(),
    primary key (job_id, name)
);

alter table job_step
    add column sleeps_in text collate "C",
    add column awaits text collate "C",
    add column times_out boolean not null default false;

create index job_step_awaiting on job_step (sleeps_in) where awaits is not null;

alter table job_part_note add column is_signal boolean not null default false;

alter type tailcar_answer add attribute signals jsonb;

alter table job add column has_started boolean;

alter table job_death
    add column lease_until timestamptz,
    add column is_undone boolean not null default false;

alter table tailcar_job_type add column has_undo_job boolean not null default false;

create table tailcar_death_count (
    count_id    uuid primary key default gen_random_uuid(),
    destination text collate "C" not null,
    dead_reason text not null,
    jobs        bigint not null
);

alter table tailcar_job_type
    add column keep interval,
    add column keep_queued_until timestamptz not null default '-infinity';

create index tailcar_job_type_with_keep on tailcar_job_type (job_type) where keep is not null;

alter table outbox add column has_keep boolean not null default false;

alter table job add column payload_digest bytea;

alter table job_parent add column has_forgotten_parts boolean not null default false;

create index job_parent_copies on job_parent (original_id) where original_id is not null;

create table job_keep (
    held_by  text collate "C" not null default '',
    job_type text collate "C" not null,
    ended_at timestamptz not null,
    job_id   text collate "C" not null,
    primary key (held_by, job_type, ended_at, job_id)
) with (autovacuum_vacuum_threshold = 1000, autovacuum_vacuum_scale_factor = 0.1, autovacuum_vacuum_cost_delay = 0);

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
       job.parent_id, job.part_size, success.result,
       coalesce(success.finished_at, dead.dismissed_at, case when dead.dead_reason = 'STALE' then dead.finished_at end) as settled_at,
       job.payload_digest is not null as is_forgotten
  from job
  left join outbox on outbox.job_id = job.job_id
  left join job_success as success on (success.created_at, success.job_id) = (job.created_at, job.job_id)
  left join job_death as dead on dead.job_id = job.job_id
  left join job_waiting as waiting on waiting.job_id = job.job_id;
