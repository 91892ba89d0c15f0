-- no-transaction
-- The jobs of each group that wait for a time. Only a statement that repeats the expression can use it.
create index concurrently if not exists tailcar_turn_to_wake_in_group
    on tailcar_outbox.tailcar_turn (destination, group_name, (case when state <> 'waiting' then wake_at end))
    where case when state <> 'waiting' then wake_at end is not null;
