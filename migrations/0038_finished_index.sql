-- no-transaction
-- The jobs that retention may remove, by time alone: their ids would take three quarters of the index.
create index concurrently if not exists job_finished on tailcar_outbox.job (coalesce(dismissed_at, finished_at))
    where finished_at is not null and (dead_reason is null or dead_reason = 'STALE' or dismissed_at is not null);
