-- Only holds and the migrator write job types and limits now, so the columns for hosts before 0.1.5 go.

-- A release that knew no failure jobs has overwritten these types, which turned their failure jobs off.
update tailcar_job_type set failure_job_type = null where failure_digest is distinct from digest;
alter table tailcar_job_type drop column replaced, drop column failure_digest, drop column held_digest;

alter table tailcar_limit drop column replaced, drop column held_digest, add column is_provisional boolean not null default false;
