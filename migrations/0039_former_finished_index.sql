-- no-transaction
-- Replaced by job_finished.
drop index concurrently if exists job_retirable;
