-- pipeline::running
--
-- $1 destinations, $2 how many claimed jobs each has, $3 the ids of further jobs, $4 the most jobs of each kind to read.
--
-- No index has the claimed jobs, so this reads what gauges::first_unfinished has read. It stops when it has found them all, which
-- is usually at once: the oldest jobs run first.
with counted as (
    select name, sum(jobs)::bigint as jobs from unnest($1::text[], $2::bigint[]) as each (name, jobs) group by name
), wanted as (
    select oldest.job_id
      from counted
     cross join lateral (select job_id
                           from (select job_id, status
                                   from tailcar_outbox.outbox
                                  where destination = name and enqueued_at <= now()
                                  order by enqueued_at
                                  limit (select 10 * $4::bigint)) as due
                          where status = 'CLAIMED'
                          limit jobs) as oldest
    union
    select admitted.job_id
      from counted
     cross join lateral (select job_id
                           from tailcar_outbox.tailcar_turn
                          where destination = name and state = 'admitted'
                          order by group_name, place
                          limit (select $4::bigint)) as admitted
    union
    select unnest($3::text[]) collate "C"
)
select wanted.job_id as "job_id!", job_type as "job_type!", destination as "destination!", lease_until as "lease_until!",
       to_timestamp(tailcar_outbox.tailcar_claimed_ms(claimed_by) / 1000.0) as started_at
  from wanted
 cross join lateral (select job_type, destination, status, claimed_by, lease_until
                       from tailcar_outbox.outbox
                      where job_id = wanted.job_id
                      limit 1) as job
 where status = 'CLAIMED'
