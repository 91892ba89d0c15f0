-- A schedule's progress says by which time zone rules it was made, so that a build with newer rules can take it over.
alter table tailcar_schedule add column utc_offsets jsonb;

alter table tailcar_stored_schedule
    add column utc_offset bigint,
    add column zone_rules text collate "C" not null default '';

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

alter type tailcar_answer add attribute needs text;
