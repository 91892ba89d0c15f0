-- Records why stored schedules could not be advanced, each on its own row. Each element of `failures` names a row as in
-- tailcar_advance_schedules, and has its `error`.
--
-- The schedule keeps its progress, so it catches up once the cause is gone. The retry waits for as long as the schedule has been
-- failing, within limits, and `ahead` is added because hosts look that far ahead.
CREATE OR REPLACE FUNCTION tailcar_fail_schedules(failures jsonb, ahead interval)
 RETURNS void
 LANGUAGE plpgsql
 SECURITY DEFINER
 SET plan_cache_mode TO 'force_generic_plan'
 SET enable_seqscan TO 'off'
 SET enable_bitmapscan TO 'off'
 SET enable_hashjoin TO 'off'
 SET enable_mergejoin TO 'off'
 SET jit TO 'off'
 SET search_path TO 'pg_catalog', 'tailcar_outbox', 'pg_temp'
AS $function$
begin
    with locked as materialized (
        select place, failure.error,
               -- Nobody can fix or remove a former version, so it is given up in the end.
               (failure.ends_at is not null and failed_at < now() - interval '1 day') is true as is_given_up
          from jsonb_to_recordset(failures)
            as failure (job_type text, key text, version bigint, ends_at timestamptz, enqueued_until timestamptz, error text)
         cross join lateral (select ctid, failed_at
                               from tailcar_stored_schedule
                              where (job_type, key, ends_at) = (failure.job_type, failure.key, coalesce(failure.ends_at, 'infinity'))
                                and ((version, enqueued_until) = (failure.version, failure.enqueued_until)) is true
                                for update skip locked) as unchanged (place, failed_at)
    ), given_up as (
        delete from tailcar_stored_schedule as known using locked where known.ctid = place and is_given_up
    )
    update tailcar_stored_schedule as known
       set error = left(locked.error, 1000), failed_at = least(failed_at, now()),
           due_at = now() + ahead + least(greatest(now() - failed_at, '3 seconds'), '5 minutes')
      from locked
     where known.ctid = place and not is_given_up;
end
$function$;
