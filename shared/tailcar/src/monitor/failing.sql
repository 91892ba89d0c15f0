-- gauges::failing_attempts
--
-- $1 how far back attempts count, $2 the fewest failures that matter, $3 the most that are read, $4 the fewest jobs of a type.
--
-- A row without a type is about the whole destination.
with failed as materialized (
    select destination, job_type, count(*) as failed, count(distinct job_id) as jobs,
           max(failed_at) as last_failed_at, (array_agg(error order by failed_at desc))[1] as error,
           -- A few failures in the last second prove nothing yet.
           least(min(failed_at), now() - interval '30 seconds') as since
      from (select job_id, redrive_generation, error, failed_at
              from tailcar_outbox.job_failure
             where failed_at > now() - $1::interval
             order by failed_at desc
             limit (select $3::bigint)) as failure
     -- The limit keeps the planner from reading all jobs for a join.
     cross join lateral (select destination, job_type, status, redrive_generation
                           from tailcar_outbox.tailcar_job_detail
                          where job_id = failure.job_id
                          limit 1) as job
     -- Whoever redrives a job has dealt with its earlier failures.
     where job.redrive_generation = failure.redrive_generation
     group by destination, rollup (job_type)
    having bool_or(status in ('RETRY', 'CLAIMED')) and (job_type is null or count(distinct job_id) >= $4)
)
select destination as "destination!", job_type as "job_type?", failed as "failed!", succeeded as "succeeded!", jobs as "jobs!",
       last_failed_at as "last_failed_at!", error as "error!"
  from failed
 cross join lateral (
       select count(*) as succeeded
         from (select
                 from tailcar_outbox.job_success
                where finished_at >= since
                  and destination = failed.destination and (job_type = failed.job_type) is not false
                order by finished_at
                limit failed.failed) as done
       ) as counted
 where failed >= $2 and succeeded < failed
 order by destination, failed desc, job_type
