-- The views that put a job's rows together again, and the row that each claim returns.

create view tailcar_job_detail as
select job.job_id, job.job_type, job.destination, job.job_key, job.group_name, job.payload, job.payload_bytes, job.ordering_key,
       job.trace_header, job.artifact_key, job.artifact_offset, job.artifact_length, job.dataset, job.window_start,
       job.window_generation, job.death, job.created_at, job.requested_at, job.requested_delay,
       case when success.job_id is not null then 'SUCCEEDED' when dead.job_id is not null then 'DEAD' else outbox.status end as status,
       coalesce(outbox.enqueued_at, success.enqueued_at, dead.enqueued_at) as enqueued_at,
       coalesce(success.finished_at, dead.finished_at) as finished_at,
       coalesce(outbox.attempt_count, success.attempt_count, dead.attempt_count) as attempt_count,
       coalesce(outbox.max_attempts, success.max_attempts, dead.max_attempts) as max_attempts,
       coalesce(outbox.max_age, success.max_age, dead.max_age) as max_age,
       coalesce(outbox.blocked_count, dead.blocked_count, 0) as blocked_count,
       coalesce(outbox.deferred_count, success.deferred_count, dead.deferred_count) as deferred_count,
       coalesce(outbox.requeue_count, success.requeue_count, 0) as requeue_count,
       coalesce(outbox.redrive_generation, success.redrive_generation, dead.redrive_generation) as redrive_generation,
       coalesce(outbox.workflow_generation, success.workflow_generation, dead.workflow_generation) as workflow_generation,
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
       coalesce(outbox.sent_at, success.sent_at, dead.sent_at) as sent_at, outbox.send_at, outbox.send_error
  from job
  left join outbox on outbox.job_id = job.job_id
  left join job_success as success on (success.created_at, success.job_id) = (job.created_at, job.job_id)
  left join job_death as dead on dead.job_id = job.job_id;

create view jobs as
select job_id, job_type, destination, job_key, group_name, payload, status, attempt_count, max_attempts, dead_reason, last_error,
       created_at, enqueued_at, next_attempt_at, finished_at, dismissed_at, ran_ms, message_status
  from tailcar_job_detail;

-- A branch with a condition of its own would keep the planner from merging the two indexes in order.
create view tailcar_messages as
select job_id as id, destination, send_at is not null as is_unsent, send_at, sequence, send_round, true as is_job,
       greatest(hidden_until, lease_until) as held_until, xmax <> 0 and xmax <> xmin as may_be_locked,
       greatest(enqueued_at, next_attempt_at) as due_since, send_failures, send_error, ordering_key, trace_header,
       job_type, redrive_generation, null::text as body, null::jsonb as attributes
  from outbox
 union all
select event_id, destination, status = 'NEW', next_attempt_at, sequence, send_round, false,
       null::timestamptz, false,
       created_at, attempt_count, last_error, ordering_key, trace_header,
       null::text collate "C", null::integer, body, attributes
  from integration_event;

-- The planner takes a row apart without building it only if its fields have the collations of their values.
create type tailcar_answer as (
    answer              text,
    wait                interval,
    job_id              text collate "C",
    job_type            text collate "C",
    redrive_generation  integer,
    workflow_generation integer,
    send_round          integer,
    send_at             timestamptz,
    sequence            bigint,
    claimed_by          uuid,
    lease_until         timestamptz,
    attempt_count       integer,
    max_attempts        integer,
    blocked_count       integer,
    deferred_count      integer,
    enqueued_at         timestamptz,
    last_ending         text,
    last_error          text,
    dead_reason         text,
    payload             jsonb,
    unset_fields        jsonb,
    job_key             text collate "C",
    group_name          text collate "C",
    trace_header        text,
    artifact_key        text collate "C",
    artifact_offset     bigint,
    artifact_length     bigint,
    dataset             text collate "C",
    window_start        timestamptz,
    window_generation   integer,
    death               jsonb
);
