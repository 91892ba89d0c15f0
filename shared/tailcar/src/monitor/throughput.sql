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
), done as (
    select destination, count(*) as jobs, sum(ms) as total_ms, max(ms) as longest_ms
      from due
     cross join lateral (
           select destination, greatest(date_part('epoch', finished_at - enqueued_at) * 1000, 0)::bigint as ms
             from tailcar_outbox.job
            -- In the words of the index job_finished.
            where finished_at is not null and dead_reason is null
              and coalesce(dismissed_at, finished_at) >= minute and coalesce(dismissed_at, finished_at) < until
           offset 0) as succeeded
     group by destination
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
                          from tailcar_outbox.outbox_event
                         where job_id is null and published_at >= minute and published_at < until) as each
                 group by destination) as counted),
       (select coalesce(jsonb_object_agg(destination, count) filter (where destination is not null), '{}')
          -- Not a join, for which the planner may read all jobs.
          from (select (select destination from tailcar_outbox.job where job_id = failure.job_id), count(*)
                  from tailcar_outbox.job_failure as failure
                 where failed_at >= minute and failed_at < until
                 group by 1) as counted),
       (select coalesce(jsonb_object_agg(destination, to_jsonb(done) - 'destination'), '{}') from done)
  from due
    on conflict (minute) do update
   set succeeded = excluded.succeeded, failed = excluded.failed, waited = excluded.waited, counted_at = excluded.counted_at
 where known.counted_at <= excluded.counted_at
returning minute
