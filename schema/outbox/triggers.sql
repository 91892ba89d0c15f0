-- The migrator drops Tailcar's triggers before it changes a table, and runs this file once the functions are in place. Editing it
-- therefore makes the next upgrade lock every table.
--
-- PostgreSQL parses a trigger's condition again in each statement that may fire it. So the conditions are short, and `update of`
-- keeps a claim from evaluating any.

-- Order. These run at the commit, while the writer still holds its own locks.

create constraint trigger event_numbered after insert on integration_event
    deferrable initially deferred
    for each row when (new.ordering_key is not null)
    execute function tailcar_number_event();

create constraint trigger job_lines_up after insert or update of is_parked, next_attempt_at on outbox
    deferrable initially deferred
    for each row when (new.is_parked)
    execute function tailcar_line_up();

create constraint trigger job_leaves_line after delete on outbox
    deferrable initially deferred
    for each row when (old.turn_group is not null)
    execute function tailcar_line_up();

create constraint trigger job_leaves_line after update of dead_reason, dismissed_at or delete on job_death
    deferrable initially deferred
    for each row when (old.turn_group is not null)
    execute function tailcar_line_up();

-- A parent's counts follow the deaths of its parts, which operators change too.

create trigger part_dies after insert on job_death
    referencing new table as new_deaths
    execute function tailcar_note_death();

create trigger part_death_changes after update on job_death
    referencing old table as old_deaths new table as new_deaths
    execute function tailcar_note_death();

create trigger part_death_ends after delete on job_death
    referencing old table as old_deaths
    execute function tailcar_note_death();

-- A change of a stored schedule counts from its commit.

create constraint trigger schedule_set after insert or update of version on tailcar_stored_schedule
    deferrable initially deferred
    for each row when (new.due_at is null)
    execute function tailcar_commit_schedule();

create constraint trigger schedule_removed after delete on tailcar_stored_schedule
    deferrable initially deferred
    for each row when (old.ends_at = 'infinity')
    execute function tailcar_commit_schedule();

-- These do what foreign keys with `on delete cascade` would, without a check in each insert.

create trigger job_deleted after delete on job
    referencing old table as deleted
    execute function tailcar_cascade();

create trigger job_truncated after truncate on job
    execute function tailcar_cascade();

-- Limits and lanes

create trigger tailcar_limit_changed after update of digest on tailcar_limit
    for each row when (old.digest <> new.digest)
    execute function tailcar_audit_limit();

create trigger lane_taken before update of lease_token on lane
    for each row when (new.lease_token is not null and current_setting('application_name') <> 'tailcar local run')
    execute function tailcar_note_relay();

create trigger lane_watched before update of watched_until on lane
    for each row when (current_setting('application_name') <> 'tailcar local run')
    execute function tailcar_note_relay();
