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
