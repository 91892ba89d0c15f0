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
    seconds constant numeric := extract(epoch from elapsed);
    old_role constant text := current_setting('session_replication_role');
    old_timeout constant text := current_setting('lock_timeout');
    deadline constant timestamptz := clock_timestamp() + interval '30 s';
    tables constant oid[] := array(
        select oid
          from pg_class
         where relnamespace = 'tailcar_outbox'::regnamespace and relkind = 'r' and relname <> '_sqlx_migrations'
           -- The times in these, like window_start, name a minute of the calendar, and are no moments in the outbox's life.
           and relname not in ('tailcar_throughput', 'tailcar_type_throughput'));
    tries integer := 0;
    used oid[];
    move_back text;
    is_complete boolean;
begin
    perform set_config('session_replication_role', 'replica', true);
    -- This is far below deadlock_timeout, so in a deadlock this statement gives way, and never the code under test.
    perform set_config('lock_timeout', '50 ms', true);
    loop
        tries := tries + 1;
        begin
            -- Busy workers could move a job during every try. So every other try holds them up, which fails beside an open writer.
            if tries % 2 = 0 then
                lock table tailcar_outbox.outbox in exclusive mode;
            end if;
            -- Most tables have never had a row, and planning their updates would take most of the time.
            used := array(select id from unnest(tables) as id where pg_relation_size(id) > 0);
            -- One statement has one snapshot, so the rows of a job that is enqueued meanwhile are all moved, or none is.
            select 'with ' || string_agg(format('moved_%s as (update %s set %s returning 1)', id, id::regclass, assignments), ', ')
                   || ' select ' || string_agg(format('(select count(*) from moved_%s) = (select count(*) from %s)', id, id::regclass), ' and ')
              into move_back
              from (select attrelid as id,
                           string_agg(format(case when atttypid = 'timestamptz'::regtype then '%I = %1$I - $1'
                                                  else '%I = array(select moment - $1 from unnest(%1$I) as moment)'
                                             end, attname), ', ') as assignments
                      from pg_attribute
                     where attrelid = any(used) and atttypid in ('timestamptz'::regtype, 'timestamptz[]'::regtype)
                       and attgenerated = '' and attname <> 'window_start'
                       -- A bookmark is ignored after a minute, and tests should meet the old ones that could hide a job.
                       and attname <> 'taken_at'
                     group by attrelid) as updates;
            execute coalesce(move_back, 'select true') into is_complete using elapsed;
            exit when is_complete and used = array(select id from unnest(tables) as id where pg_relation_size(id) > 0);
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
    if to_regclass('tailcar_outbox.tailcar_group_bookmark') = any(used) or to_regclass('tailcar_outbox.tailcar_bookmark') = any(used) then
        update tailcar_outbox.tailcar_bookmark set taken_by = default, notes_seen = null;
        update tailcar_outbox.tailcar_group_bookmark set taken_by = default;
    end if;
    -- The preview of a copy or a deletion has the created_at of its jobs (see tailcar_job_version), and must still match them.
    if to_regclass('tailcar_outbox.operator_action') = any(used) then
        update tailcar_outbox.operator_action
           set selection = jsonb_set(selection, '{version, 0}', to_jsonb((selection #>> '{version, 0}')::numeric - seconds))
         where selection #>> '{version, 0}' is not null;
        update tailcar_outbox.operator_action
           set selection = jsonb_set(selection, '{versions}', (
                   select jsonb_object_agg(key, jsonb_set(value, '{0}', to_jsonb((value ->> 0)::numeric - seconds)))
                     from jsonb_each(selection -> 'versions')))
         where selection -> 'versions' <> '{}';
    end if;
    perform set_config('session_replication_role', old_role, true);
end
$$
