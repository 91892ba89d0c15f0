-- Locks all of the outbox's tables before the first one changes, so that no transaction of the service dies in a deadlock.
--
-- Services lock the tables in various orders. So this waits long only for its first lock. If another one is busy, it releases
-- them all well before PostgreSQL would look for a deadlock, and starts again with that one.
declare
    lock_timeout constant text := current_setting('lock_timeout');
    last_round   constant integer := 100;
    relations    regclass[] := array(
        select oid from pg_class
         where oid = any(outbox_tables)
         -- The most common order, which begins with the views that lead to an outbox in another schema.
         order by relkind <> 'v', array_position('{tailcar_limit, tailcar_job_type, job, outbox_event, outbox}', relname), relname);
    relation     regclass;
begin
    for round in 1..last_round loop
        begin
            foreach relation in array relations loop
                execute format('lock table %s', relation);
                set local lock_timeout = '50ms';
            end loop;
            exit;
        exception when lock_not_available then
            if relation = relations[1] or round = last_round then
                raise;
            end if;
            relations := relation || array_remove(relations, relation);
        end;
    end loop;
    perform set_config('lock_timeout', lock_timeout, true);
end;
