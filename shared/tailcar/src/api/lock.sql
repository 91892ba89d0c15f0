-- pipeline::lock
--
-- $1 whether a lock counts that only blocks writes. It reads no table of the outbox, and so waits for none.
select locked.relname::text as "table!", wanted.virtualtransaction as "transaction!",
       case when not wanted.granted then wanted.pid end as waiter, nullif(holder.pid, 0) as holder,
       activity.usename::text as "user", nullif(activity.application_name, '') as application,
       extract(epoch from statement_timestamp() - activity.xact_start)::bigint as seconds
  from pg_catalog.pg_locks as wanted
  -- A locked index stops every statement on its table.
  left join pg_catalog.pg_index on indexrelid = wanted.relation
  join pg_catalog.pg_class as locked on locked.oid = coalesce(indrelid, wanted.relation)
 cross join lateral (select case when wanted.granted then wanted.pid else (pg_blocking_pids(wanted.pid))[1] end as pid) as holder
  left join pg_catalog.pg_stat_activity as activity on activity.pid = holder.pid
 where wanted.locktype = 'relation'
   and wanted.database = (select oid from pg_catalog.pg_database where datname = current_database())
   and (wanted.mode = 'AccessExclusiveLock' or $1 and wanted.mode in ('ShareLock', 'ShareRowExclusiveLock', 'ExclusiveLock'))
   and wanted.pid is distinct from pg_backend_pid()
   and locked.relnamespace = 'tailcar_outbox'::regnamespace
   and (locked.relname in ('job', 'outbox', 'job_success', 'job_death', 'job_failure', 'integration_event', 'lane',
                           'operator_action', 'quarantined_message')
        or starts_with(locked.relname, 'tailcar_'))
   -- Autovacuum, which has no user, gives its lock up as soon as somebody waits for it.
   and (wanted.pid is null or (select usesysid from pg_stat_get_activity(wanted.pid)) is not null)
 order by wanted.granted desc, locked.relname <> 'job', wanted.virtualtransaction
 limit 1
