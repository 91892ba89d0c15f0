-- no-transaction
-- The notes that have been written since a destination's bookmark.
create index concurrently if not exists tailcar_group_note_by_writer on tailcar_outbox.tailcar_group_note (destination, noted_by);
