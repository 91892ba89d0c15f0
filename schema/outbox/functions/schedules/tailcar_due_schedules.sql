-- Returns stored schedules that a host has to evaluate: up to `most` that are due within `ahead`, the earliest first. It also
-- returns those that were advanced more than `implausible` into the future, by a database whose clock was wrong, and those whose
-- next tick was computed with older time zone rules than the host's `rules`.
--
-- The locks end with the statement. They only skip the rows that a writer or another host is changing, so that these hold up no
-- others. ends_at is null for a current version.
CREATE OR REPLACE FUNCTION tailcar_due_schedules(ahead interval, implausible interval, most integer, rules text DEFAULT ''::text)
 RETURNS TABLE(job_type text, key text, version bigint, ends_at timestamp with time zone, enqueued_until timestamp with time zone,
               cron text, zone text, payload_bytes integer, is_declared boolean, max_age_seconds double precision,
               utc_offset bigint, is_evaluated boolean)
 LANGUAGE plpgsql
 SECURITY DEFINER
 SET plan_cache_mode TO 'force_generic_plan'
 SET enable_seqscan TO 'off'
 SET enable_bitmapscan TO 'off'
 SET enable_sort TO 'off'
 SET jit TO 'off'
 SET search_path TO 'pg_catalog', 'tailcar_outbox', 'pg_temp'
AS $function$
#variable_conflict use_column
begin
    return query
    with due as (
        select * from tailcar_stored_schedule where due_at <= now() + ahead order by due_at limit most for no key update skip locked
    ), too_far as (
        select *
          from tailcar_stored_schedule
         where enqueued_until > '-infinity' and enqueued_until > now() + implausible and (due_at > now() + ahead) is true
           -- One that has failed since the clock was corrected waits for its retry.
           and (failed_at is null or due_at > now() + implausible)
         order by enqueued_until
         limit most
           for no key update skip locked
    ), outdated as (
        select *
          from tailcar_stored_schedule
         where zone_rules < rules collate "C" and zone <> 'UTC' and failed_at is null
           and (due_at > now() + ahead and enqueued_until <= now() + implausible) is true
         order by zone_rules
         limit most
           for no key update skip locked
    )
    select found.job_type, key, version, nullif(ends_at, 'infinity'), enqueued_until, cron, zone, pg_column_size(payload || '{}'),
           declared.job_type is not null, extract(epoch from declared.max_age)::double precision, utc_offset, next_tick is not null
      from (table due union all table too_far union all table outdated) as found
      left join lateral (select * from tailcar_job_type where job_type = found.job_type limit 1) as declared on true;
end
$function$;
