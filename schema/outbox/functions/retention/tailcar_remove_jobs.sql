-- Deletes up to `most` jobs that succeeded, became STALE, or were dismissed or cancelled longer ago than `age`, the oldest first.
-- It skips locked jobs, and the parts of a parent that may yet run. It returns how many it has deleted, and when the last
-- of them had ended. Pass that as `ended_since` to the next call, so that it does not read the skipped jobs again.
CREATE OR REPLACE FUNCTION tailcar_remove_jobs(
    age interval,
    most bigint,
    ended_since timestamp with time zone DEFAULT NULL::timestamp with time zone,
    OUT removed bigint,
    OUT reached timestamp with time zone
)
 RETURNS record
 LANGUAGE plpgsql
 SECURITY DEFINER
 SET plan_cache_mode TO 'force_generic_plan'
 SET enable_seqscan TO 'off'
 SET enable_bitmapscan TO 'off'
 SET enable_sort TO 'off'
 SET jit TO 'off'
 SET search_path TO 'pg_catalog', 'tailcar_outbox', 'pg_temp'
AS $function$
declare
    earliest constant timestamptz := coalesce(ended_since, '-infinity');
    places   tid[];
begin
    select array_agg(ctid), max(since)
      into places, reached
      from (select locked.ctid, since
              from ((select job_id, finished_at as since, false as is_dead
                       from job_success
                      where finished_at >= earliest and finished_at < now() - age
                      order by 2)
                    union all
                    (select job_id, coalesce(dismissed_at, finished_at), true
                       from job_death
                      where (dead_reason = 'STALE' or dismissed_at is not null)
                        and coalesce(dismissed_at, finished_at) >= earliest and coalesce(dismissed_at, finished_at) < now() - age
                      order by 2)
                    order by since) as old
             cross join lateral (select ctid
                                   from job
                                  where job_id = old.job_id
                                    and (parent_id is null
                                         or coalesce((select true from job_waiting where job_id = job.parent_id),
                                                     (select true from outbox where job_id = job.parent_id),
                                                     (select dead_reason <> 'STALE' and dismissed_at is null
                                                        from job_death
                                                       where job_id = job.parent_id)) is not true)
                                    for update skip locked) as locked
             -- Only a lock shows whether the job has been redriven since this statement began.
              left join lateral (select true as is_old
                                   from job_death
                                  where is_dead and locked.ctid is not null and job_id = old.job_id
                                    and (coalesce(dismissed_at, finished_at) = since) is true
                                    for update skip locked) as dead on true
             where is_old or not is_dead
             limit most) as chosen;
    delete from job where ctid = any(places);
    get diagnostics removed = row_count;
end
$function$;
