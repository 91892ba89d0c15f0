-- no-transaction
create index concurrently if not exists job_death_of_part on tailcar_outbox.job_death (parent_id, finished_at)
    where parent_id is not null and dead_reason <> 'STALE' and dismissed_at is null;
