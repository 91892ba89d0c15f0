-- gauges::successors
--
-- For each job of $1 that no longer waits, finds the next one of its type that does. $2 says for each whether a limit must hold
-- that job back, and $3 is the most jobs to read for one.
select class.oldest_id as "oldest_id!", successor.job_id as "job_id!"
  from unnest($1::text[], $2::boolean[]) as class (oldest_id, is_parked)
 cross join lateral (select destination, job_type, enqueued_at
                       from tailcar_outbox.tailcar_job_detail
                      where job_id = class.oldest_id
                        and (finished_at is not null or lease_until is not null or next_attempt_at > now())
                      limit 1) as oldest
 cross join lateral (select job_id
                       from (select job_id, job_type, lease_until, is_parked, next_attempt_at
                               from tailcar_outbox.outbox
                              where destination = oldest.destination
                                -- The survey compares whole milliseconds, so its oldest job may be slightly younger than others.
                                and enqueued_at between oldest.enqueued_at - interval '1 ms' and now()
                              order by enqueued_at
                              limit (select $3::bigint)) as later
                      where job_type = oldest.job_type and lease_until is null and next_attempt_at <= now()
                        and later.is_parked = class.is_parked
                      limit 1) as successor
