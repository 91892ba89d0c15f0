-- Lets time pass for an outbox. The database's clock cannot be moved, so this moves every stored time back instead.
-- The tests in Rust and in Python share this file. Run it as a superuser, in the transaction that says how much time passes:
--
--     select set_config('testkit.elapsed', '5 min', true);
--
-- It finds the columns in the catalogue, so a new one cannot be forgotten. It fires no trigger. Workers may run meanwhile,
-- but it fails if another transaction keeps one of the outbox's rows locked for half a minute.
--
-- A time that is part of another value stays as it is: that in a claim's token, in a periodic job's key, and in lane.senders.
do $$
declare
    elapsed constant interval := current_setting('testkit.elapsed');
    old_role constant text := current_setting('session_replication_role');
    old_timeout constant text := current_setting('lock_timeout');
    deadline constant timestamptz := clock_timestamp() + interval '30 s';
    move_back text;
    is_complete boolean;
begin
    with moved (relation, name, value) as (
        select relname, attname,
               case when atttypid = 'timestamptz'::regtype then format('%I - $1', attname)
                    else format('array(select moment - $1 from unnest(%I) as moment)', attname) end
          from pg_class
          join pg_attribute on attrelid = pg_class.oid
         where relnamespace = 'tailcar_outbox'::regnamespace and relkind = 'r'
           and atttypid in ('timestamptz'::regtype, 'timestamptz[]'::regtype) and attgenerated = ''
           -- These name a minute of the calendar, and are no moments in the outbox's life.
           and attname <> 'window_start' and relname not in ('tailcar_throughput', 'tailcar_type_throughput')
           and relname <> '_sqlx_migrations'
    ), updates as (
        select relation, string_agg(format('%I = %s', name, value), ', ') as assignments from moved group by relation
    )
    -- One statement has one snapshot, so the rows of a job that is enqueued meanwhile are all moved, or none is.
    select format('with %s select %s',
                  string_agg(format('%I as (update tailcar_outbox.%1$I set %s returning 1)', relation, assignments), ', '),
                  string_agg(format('(select count(*) from %I) = (select count(*) from tailcar_outbox.%1$I)', relation), ' and '))
      into move_back
      from updates;

    perform set_config('session_replication_role', 'replica', true);
    -- This is far below deadlock_timeout, so in a deadlock this statement gives way, and never the code under test.
    perform set_config('lock_timeout', '50 ms', true);
    loop
        begin
            execute move_back into is_complete using elapsed;
            exit when is_complete;
            raise serialization_failure using message = 'a job has moved to another table while time passed';
        exception when lock_not_available or deadlock_detected or serialization_failure then
            if clock_timestamp() > deadline then
                raise;
            end if;
            perform pg_sleep(0.01);
        end;
    end loop;
    perform set_config('lock_timeout', old_timeout, true);

    -- A bookmark counts only while it names the transaction that wrote its row. Notes may have been left unread since it was taken.
    if to_regclass('tailcar_outbox.tailcar_bookmark') is not null then
        update tailcar_outbox.tailcar_bookmark set taken_by = default, notes_seen = null;
        update tailcar_outbox.tailcar_group_bookmark set taken_by = default;
    end if;
    perform set_config('session_replication_role', old_role, true);
end
$$
