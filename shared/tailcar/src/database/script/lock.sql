-- Locks all of the outbox's tables before the first one changes, so that no transaction of the service dies in a deadlock.
--
-- Services lock the tables in various orders. So this waits long only for its first lock. If another one is busy, it releases
-- them all well before PostgreSQL would look for a deadlock, and starts again with that one.
--
-- Locking a view locks each table that it reads, so a long wait for one of those would keep the others. The outbox's own views
-- therefore stay last. Whoever holds one also holds its tables, or is about to.
declare
    lock_timeout constant text := current_setting('lock_timeout');
    last_round   constant integer := 100;
    own_views    constant regclass[] := array(select oid from pg_class where relnamespace = former_schema and relkind = 'v');
    relations    regclass[] := array(
        select oid from pg_class
         where oid = any(outbox_tables)
         -- The most common order, which begins with the views that lead to an outbox in another schema.
         order by oid = any(own_views), relkind <> 'v',
                  array_position('{tailcar_limit, tailcar_job_type, job, outbox_event, outbox}', relname), relname);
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
            elsif relation <> all(own_views) then
                relations := relation || array_remove(relations, relation);
            end if;
        end;
    end loop;
    perform set_config('lock_timeout', lock_timeout, true);
end;
