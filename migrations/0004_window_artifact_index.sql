-- no-transaction
-- The foreign key includes the artifact's state, so each change of that state looks for the windows that refer to it.
create index concurrently if not exists collection_window_by_artifact on tailcar_outbox.collection_window (artifact_key)
    where artifact_key is not null;
