-- The triggers, and the checks that call a function. The migrator drops Tailcar's triggers before it changes a table, and runs this
-- file once the functions are in place. Editing it therefore makes the next upgrade lock every table.
--
-- PostgreSQL parses a trigger's condition again in each statement that may fire it. So the conditions are short, and `update of`
-- keeps the claim of a new job and a completion from evaluating most of them.

-- The checks are NOT VALID so that no upgrade reads a whole table. Every write is checked.
alter table job
    drop constraint if exists job_is_valid,
    add constraint job_is_valid check (tailcar_check_job(
        job_id, job_type, destination, status, attempt_count, max_attempts,
        blocked_count, deferred_count, redrive_generation, requeue_count,
        claimed_by, lease_until, dead_reason, finished_at, dismissed_at,
        enqueued_at, next_attempt_at, max_age,
        artifact_key, artifact_offset, artifact_length,
        dataset, window_start, window_generation)) not valid;

alter table outbox_event
    drop constraint if exists outbox_event_is_valid,
    add constraint outbox_event_is_valid check (tailcar_check_event(
        event_id, job_id, event_type, redrive_generation, attributes, status,
        attempt_count, send_round, dead_reason,
        created_at, next_attempt_at, published_at)) not valid;

-- Failures, redrives and deletions

create trigger job_failed after update of claimed_by on job
    for each row when (old.claimed_by is not null and new.status <> 'SUCCEEDED')
    execute function tailcar_keep_failure();

-- A cancelled job is dismissed at once, and gets no failure job.
create trigger job_died after update of dead_reason on job
    for each row when (old.dead_reason is null and new.dead_reason <> 'STALE' and new.dismissed_at is null)
    execute function tailcar_enqueue_failure_job();

create constraint trigger job_cancelled after update of dismissed_at on job
    deferrable initially deferred
    for each row when (old.finished_at is null and new.dead_reason = 'CANCELLED')
    execute function tailcar_delete_unsent_event();

create trigger job_redriven before update of redrive_generation on job
    for each row when (new.redrive_generation > old.redrive_generation)
    execute function tailcar_carry_workflow();

create trigger job_deleted after delete on job
    referencing old table as deleted
    execute function tailcar_delete_events();

create trigger job_truncated after truncate on job
    execute function tailcar_delete_events();

create trigger outbox_event_sent after update on outbox_event
    for each row when (new.status = 'PUBLISHED' and new.event_type = 'tailcar-event' and new.job_id is not null)
    execute function tailcar_finish_event();

-- Groups and order

create constraint trigger outbox_event_numbered after insert on outbox_event
    deferrable initially deferred
    for each row when (new.ordering_key is not null and new.job_id is null)
    execute function tailcar_number_event();

create trigger job_parked before update of next_attempt_at, dead_reason on job
    for each row when (new.group_name is not null)
    execute function tailcar_park();

create constraint trigger job_lines_up after update of next_attempt_at, dead_reason, finished_at, dismissed_at on job
    deferrable initially deferred
    for each row when (new.group_name is not null and coalesce(new.ready_at, new.finished_at) is not null)
    execute function tailcar_line_up();

-- The time is that of tailcar_parked. It is written out, since each insert would otherwise have to inline that function.
create constraint trigger job_lines_up after insert on outbox_event
    deferrable initially deferred
    for each row when (new.next_attempt_at = '9999-09-09 09:09:09Z')
    execute function tailcar_line_up();

create constraint trigger job_leaves_group after delete on job
    deferrable initially deferred
    for each row when (old.group_name is not null)
    execute function tailcar_line_up();

create trigger job_groups_truncated after truncate on job
    execute function tailcar_line_up();

-- Retention would otherwise keep the job, since its event is NEW.
create constraint trigger job_died_parked after update of dead_reason on job
    deferrable initially deferred
    for each row when (old.ready_at is not null and new.dead_reason <> 'CANCELLED')
    execute function tailcar_delete_unsent_event();

create trigger tailcar_limit_changed after update of digest on tailcar_limit
    for each row when (old.digest <> new.digest)
    execute function tailcar_audit_limit();

-- Lanes

create trigger lane_taken before update of lease_token on lane
    for each row when (new.lease_token is not null and current_setting('application_name') <> 'tailcar local run')
    execute function tailcar_note_relay();

create trigger lane_watched before update of watched_until on lane
    for each row when (current_setting('application_name') <> 'tailcar local run')
    execute function tailcar_note_relay();
