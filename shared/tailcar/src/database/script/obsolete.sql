-- Drops the functions that an earlier transaction has marked as obsolete. A statement that has waited for an upgrade goes on with its
-- former body, which may call them. Such a statement has locked a table, so this first waits for the transactions that have.
declare
    obsolete constant regprocedure[] := array(
        select oid from pg_proc where pronamespace = to_regnamespace('tailcar_outbox') and obj_description(oid, 'pg_proc') = 'obsolete');
    -- A transaction can last much longer than its statement.
    deadline constant timestamptz := clock_timestamp() + interval '5 seconds';
    holders  text[];
begin
    while acts_as_owner and obsolete <> '{}' loop
        holders := array(select virtualtransaction
                           from pg_locks
                          where pid <> pg_backend_pid() and (holders is null or virtualtransaction = any(holders))
                            and database = (select oid from pg_database where datname = current_database())
                            and relation = any(outbox_tables));
        if holders = '{}' or clock_timestamp() > deadline then
            execute format('drop function %s', array_to_string(obsolete, ', '));
            exit;
        end if;
        perform pg_sleep(0.02);
    end loop;
end;
