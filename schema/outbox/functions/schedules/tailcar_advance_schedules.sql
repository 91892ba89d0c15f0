-- Enqueues the ticks of stored schedules, and records their progress. Returns how many jobs it has created.
--
-- Each element of `steps` names a row as tailcar_due_schedules returned it, and has what the host has computed: the `ticks` that
-- get a job, up to `until`, the next_tick after that, and the last skipped_tick. until_offset and zone_rules say how the host has
-- read the wall clock. A row that has changed since, or is locked, is left alone. So any number of hosts may do this at once,
-- and none waits for a writer.
CREATE OR REPLACE FUNCTION tailcar_advance_schedules(steps jsonb)
 RETURNS integer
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
declare
    outcomes    text[];
    former_jobs jsonb;
begin
    with locked as materialized (
        select place, step.*,
               array(select tailcar_id_of_key(job_type, tailcar_tick_key(tick, version, key)) from unnest(ticks) as tick) as job_ids
          from jsonb_to_recordset(steps) as step (job_type text, key text, version bigint, ends_at timestamptz, enqueued_until timestamptz,
                                                  utc_offset bigint, ticks timestamptz[], until timestamptz, until_offset bigint,
                                                  zone_rules text, next_tick timestamptz, skipped_tick timestamptz)
         cross join lateral (select ctid
                               from tailcar_stored_schedule
                              where (job_type, key, ends_at) = (step.job_type, step.key, coalesce(step.ends_at, 'infinity'))
                                and ((version, enqueued_until) = (step.version, step.enqueued_until)) is true
                                and tailcar_stored_schedule.utc_offset is not distinct from step.utc_offset
                                for update skip locked) as unchanged (place)
    ), advanced as (
        update tailcar_stored_schedule as known
           set (enqueued_until, next_tick, due_at, error, failed_at) = (until, locked.next_tick, locked.next_tick, null, null),
               (utc_offset, zone_rules) = (until_offset, coalesce(locked.zone_rules, '')),
               skipped_tick = coalesce(locked.skipped_tick, known.skipped_tick),
               skipped_at = case when locked.skipped_tick is null then skipped_at else now() end,
               (recent_ticks, recent_job_ids) = (
                   select coalesce(array_agg(tick), '{}'), coalesce(array_agg(job_id), '{}')
                     from unnest(recent_ticks || ticks, recent_job_ids || job_ids) as recent (tick, job_id)
                    where tick >= all(select past from unnest(recent_ticks || ticks) as past where past <= now()))
          from locked
         where known.ctid = place and locked.ends_at is null
        returning locked.*, payload, unset_fields, group_name
    ), finished as (
        delete from tailcar_stored_schedule as known
         using locked
         where known.ctid = place and locked.ends_at is not null
        returning locked.*, payload, unset_fields, group_name
    )
    select case when count(*) > 0 then tailcar_insert_jobs_as_owner(
               array_agg(job_id), array_agg(job_type), array_agg(destination), array_agg(payload), null, null,
               array_agg(tailcar_tick_key(tick, version, key)), array_agg(tick), null, null, array_agg(group_name),
               case when count(unset_fields) > 0 then array_agg(jsonb_strip_nulls(jsonb_build_object('unset_fields', unset_fields))) end)
           end,
           jsonb_agg(jsonb_build_object('job_type', job_type, 'key', key, 'tick', tick, 'job_id', job_id))
               filter (where ends_at is not null)
      into outcomes, former_jobs
      from (select done.*, tick, job_id, (select destination from tailcar_job_type where job_type = done.job_type)
              from (table advanced union all table finished) as done
             cross join unnest(ticks, job_ids) as due (tick, job_id)
             order by tick) as jobs; -- a group's jobs run in this order

    -- The jobs of a former version are shown with the current one, unless a writer has that locked.
    if former_jobs is not null then
        update tailcar_stored_schedule as known
           set (recent_ticks, recent_job_ids) = (recent_ticks || ticks, recent_job_ids || job_ids)
          from (select job_type, key, array_agg(tick) as ticks, array_agg(job_id) as job_ids
                  from jsonb_to_recordset(former_jobs) as job (job_type text, key text, tick timestamptz, job_id text)
                 group by job_type, key) as former
         where known.ctid = (select ctid
                               from tailcar_stored_schedule
                              where (job_type, key, ends_at) = (former.job_type, former.key, 'infinity')
                                for no key update skip locked);
    end if;
    return coalesce(cardinality(array_positions(outcomes, 'CREATED')), 0);
end
$function$;
