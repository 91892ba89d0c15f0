-- no-transaction
-- The turns that are admitted under their destination's rate, in the order of their admission.
create index concurrently if not exists tailcar_turn_let_in on tailcar_outbox.tailcar_turn (destination, let_in_at)
    where counted_at is not null;
