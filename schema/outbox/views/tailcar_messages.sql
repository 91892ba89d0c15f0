-- Written by `make prepare`. Edit the comments here, but change the rest with a migration.

-- What the relay has to send: the messages of jobs, and integration events. Select the unsent ones by is_unsent, which
-- matches an index of each table.
CREATE VIEW tailcar_messages AS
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
