-- Written by `make prepare`. Edit the comments here, but change the rest with a migration.

-- One row for each job, for people's own queries. docs/reference/database.md describes it.
CREATE VIEW jobs AS
select job_id, job_type, destination, job_key, group_name, payload, status, attempt_count, max_attempts, dead_reason, last_error,
       created_at, enqueued_at, next_attempt_at, finished_at, dismissed_at, ran_ms, message_status, parent_id, result
  from tailcar_job_detail;
