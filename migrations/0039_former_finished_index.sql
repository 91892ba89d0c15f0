-- Replaced by job_finished.
drop index if exists job_retirable;
