-- throughput::count
--
-- $1 the minute that this run counted last, or null.
with due as (
    select minute, minute + interval '1 minute' as until
      from generate_series(date_trunc('minute', now()), now() - interval '24 hours', interval '-1 minute') as minute
     where ($1::timestamptz is null or minute < $1)
       -- A row's time precedes its commit, so a count is final only a minute after the minute's end.
       and minute not in (select minute from tailcar_outbox.tailcar_throughput where counted_at >= minute + interval '2 minutes')
     order by minute desc
     limit 1
), done_by_type as materialized (
    select destination, job_type, count(*) as jobs, sum(ms) as total_ms, max(ms) as longest_ms, count(ran_ms) as timed,
           sum(greatest(ms - ran_ms, 0)) as waited_ms, max(greatest(ms - ran_ms, 0)) as longest_wait_ms,
           sum(greatest(ran_ms, 0)) as ran_ms, max(greatest(ran_ms, 0)) as longest_run_ms
      from due
     cross join lateral (
           select destination, job_type, ran_ms, greatest(date_part('epoch', finished_at - enqueued_at) * 1000, 0)::bigint as ms
             from tailcar_outbox.job_success
            where finished_at >= minute and finished_at < until
           offset 0) as succeeded
     group by destination, job_type
), done as (
    select destination, sum(jobs) as jobs, sum(total_ms) as total_ms, max(longest_ms) as longest_ms from done_by_type group by destination
), failed_by_type as materialized (
    select destination, job_type, count(*) as attempts
      from due
     cross join lateral (select job_id from tailcar_outbox.job_failure where failed_at >= minute and failed_at < until offset 0) as failure
     -- The limit keeps the planner from reading all jobs for a join.
     cross join lateral (select destination, job_type from tailcar_outbox.job where job_id = failure.job_id limit 1) as job
     group by destination, job_type
), types as (
    insert into tailcar_outbox.tailcar_type_throughput as known
           (job_type, start, succeeded, failed, timed, waited_ms, longest_wait_ms, ran_ms, longest_run_ms)
    select job_type, minute, coalesce(sum(jobs), 0), coalesce(sum(attempts), 0), coalesce(sum(timed), 0), coalesce(sum(waited_ms), 0),
           coalesce(max(longest_wait_ms), 0), coalesce(sum(ran_ms), 0), coalesce(max(longest_run_ms), 0)
      from done_by_type
      full join failed_by_type using (destination, job_type)
     cross join due
     group by job_type, minute
     order by job_type
        on conflict (job_type, start) do update
       set (succeeded, failed, timed, waited_ms, longest_wait_ms, ran_ms, longest_run_ms, counted_at)
               = (excluded.succeeded, excluded.failed, excluded.timed, excluded.waited_ms, excluded.longest_wait_ms, excluded.ran_ms,
                  excluded.longest_run_ms, excluded.counted_at)
     where known.counted_at <= excluded.counted_at
), trimmed as (
    delete from tailcar_outbox.tailcar_throughput where minute < now() - interval '24 hours'
)
insert into tailcar_outbox.tailcar_throughput as known (minute, succeeded, failed, waited)
select minute,
       (select coalesce(jsonb_object_agg(destination, count), '{}')
          from (select destination, sum(jobs) as count
                  from (select destination, jobs from done
                        union all
                        select destination, 1
                          from tailcar_outbox.integration_event
                         where job_id is null and published_at >= minute and published_at < until) as each
                 group by destination) as counted),
       (select coalesce(jsonb_object_agg(destination, count), '{}')
          from (select destination, sum(attempts) as count from failed_by_type group by destination) as counted),
       (select coalesce(jsonb_object_agg(destination, to_jsonb(done) - 'destination'), '{}') from done)
  from due
    on conflict (minute) do update
   set succeeded = excluded.succeeded, failed = excluded.failed, waited = excluded.waited, counted_at = excluded.counted_at
 where known.counted_at <= excluded.counted_at
returning minute
