-- no-transaction
-- The turns of a group that have changed since its bookmark. Only a statement that repeats the condition can use it.
create index concurrently if not exists tailcar_turn_changed
    on tailcar_outbox.tailcar_turn (destination, group_name, changed_by) where changed_by > '0';
