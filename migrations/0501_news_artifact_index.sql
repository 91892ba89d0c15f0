-- no-transaction
-- The foreign key includes the artifact's state, so each change of that state looks for the texts that refer to it.
create index concurrently if not exists news_revision_by_artifact on news_revision (artifact_key);
