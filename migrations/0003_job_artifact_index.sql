-- no-transaction
-- The foreign key includes the artifact's state, so each change of that state looks for the jobs that refer to it.
-- No claim changes artifact_key: claims stay HOT updates. Jobs without an artifact get no entry.
create index concurrently if not exists job_by_artifact on tailcar_outbox.job (artifact_key) where artifact_key is not null;
