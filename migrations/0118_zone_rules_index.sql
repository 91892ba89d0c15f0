-- no-transaction
create index concurrently if not exists tailcar_stored_schedule_by_rules on tailcar_outbox.tailcar_stored_schedule (zone_rules)
    where zone <> 'UTC' and failed_at is null;
