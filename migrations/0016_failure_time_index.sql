-- no-transaction
-- The failed attempts of one minute, for the table tailcar_throughput. A job that succeeds writes no entry.
create index concurrently if not exists job_failure_by_time on tailcar_outbox.job_failure (failed_at);
