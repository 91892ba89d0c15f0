-- pipeline::retrying
--
-- $1 the destinations, $2 the most jobs of each kind to read in one. The kinds are those of
-- gauges::first_unfinished, so that a long group hides no other job.
select tailcar_outbox.tailcar_cause(name, null, error) as "cause!", name as "destination!", job_type as "job_type!",
       is_snoozed as "is_snoozed!", sum(jobs)::bigint as "jobs!", min(due) as next_attempt_at, max(error) as error
  from unnest($1::text[]) as name
 -- Equal errors first, since finding a cause takes a regular expression.
 cross join lateral (
    select left(last_error, 500) as error, job_type,
           tailcar_outbox.tailcar_last_ending(last_ending, last_error, blocked_count) is not distinct from 'snoozed'
               as is_snoozed,
           count(*) as jobs, min(due) as due
      from ((select status, job_type, last_ending, last_error, blocked_count, next_attempt_at as due
               from (select * from tailcar_outbox.outbox
                      where destination = name and enqueued_at <= now()
                      order by enqueued_at
                      limit (select 10 * $2::bigint)) as oldest
              where turn_group is null
              limit (select $2::bigint))
            union all
            select status, job_type, last_ending, last_error, blocked_count,
                   case when wanted <> 'waiting' then next_attempt_at end
              from unnest(array['admitted', 'retrying', 'pausing', 'waiting']) as wanted
             cross join lateral (select job_id, admitted_at
                                   from tailcar_outbox.tailcar_turn
                                  where destination = name and state = wanted
                                  order by group_name, place
                                  limit (select $2::bigint)) as turn
             cross join lateral (select * from tailcar_outbox.outbox where job_id = turn.job_id limit 1) as job
             where wanted <> 'waiting' or turn.admitted_at is not null) as examined
     where status = 'RETRY'
     group by 1, 2, 3) as alike
 group by 1, 2, 3, 4
 order by 5 desc, 1, 3
