-- No key prevents a second entry: only the claim does.
create table entry (name text not null, cents bigint not null);
-- The entries whose jobs fail for now.
create table trouble (name text primary key, is_permanent boolean not null);

do $$
begin
    execute format('grant select, insert on entry, trouble to %I', tailcar_outbox.tailcar_role('consumer'));
end
$$;
