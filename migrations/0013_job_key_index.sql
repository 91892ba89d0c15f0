-- no-transaction
-- For the search by key. Jobs without one get no entry.
create index concurrently if not exists job_by_key on tailcar_outbox.job (job_key) where job_key is not null;
