-- reconciler::requeue
--
-- $1 seconds of silence before the first requeue and $2 at most, $3 jobs in a page, $4 $5 $6 the position after which
-- it begins, $7 jobs to examine in place of a page, $8 an object with the destinations that have their own $1.
--
-- The index cannot resume among jobs of the same time. So a page reads them all, and returns the ids of the silent ones
-- that it has no room for, up to 100,000. They come back as $7.
--
-- In an outage the statistics still say that the outbox is empty, so to the planner reading all of it is free. Hence no min(), a page
-- that is cut in the index's own order, and no join with the outbox.
with place as materialized (
    select destination, coalesce(($8::jsonb ->> destination)::float8, $1) as delay
      from tailcar_outbox.outbox
     where enqueued_at <= now() and destination >= $4
     order by 1
     limit 1
), oldest as materialized (
    select enqueued_at, job_id, ctid, is_parked, sent_at, patience.ends,
           greatest(next_attempt_at, last_requeued_at, lease_until) < patience.ends as is_silent
      from ((select enqueued_at, job_id, ctid, requeue_count, is_parked, sent_at, next_attempt_at, last_requeued_at, lease_until
               from tailcar_outbox.outbox
              where cardinality($7::text[]) = 0
                and destination = (select destination from place)
                and enqueued_at <= now()
                and (enqueued_at, job_id)
                    > (case when (select destination from place) = $4 then $5 else '-infinity'::timestamptz end, $6)
              order by enqueued_at
              fetch first (select $3::bigint) rows with ties)
            union all
            select enqueued_at, job_id, ctid, requeue_count, is_parked, sent_at, next_attempt_at, last_requeued_at, lease_until
              from tailcar_outbox.outbox
             where cardinality($7) > 0 and job_id = any(array(select unnest($7)))) as read
     cross join lateral (
           select now() - make_interval(secs => least((select delay from place) * power(2, least(requeue_count, 30)), $2))
           ) as patience (ends)
), silent as materialized (
    select * from oldest where is_silent order by enqueued_at, job_id limit greatest($3, 100000)
), page as materialized (
    select * from silent order by enqueued_at, job_id limit $3
), attempted as (
    -- The latest attempts of this destination. Only a page with silent jobs reads them. A job that snoozes keeps its message for
    -- any length of time, so it says nothing about the queue.
    (select sent_at, finished_at as ended_at
       from (select sent_at, finished_at, destination, deferred_count
               from tailcar_outbox.job_success
              where finished_at > now() - make_interval(secs => (select delay from place))
              order by finished_at desc
              limit 10000) as succeeded
      where destination = (select destination from place) and deferred_count = 0
      limit 100)
    union all
    (select sent_at, failed_at
       from (select job_id, failed_at
               from tailcar_outbox.job_failure
              where failed_at > now() - make_interval(secs => (select delay from place))
              order by failed_at desc
              limit 1000) as failure
      cross join lateral (select sent_at, destination, deferred_count
                            from tailcar_outbox.tailcar_job_detail
                           where job_id = failure.job_id
                           limit 1) as job
      where destination = (select destination from place) and deferred_count = 0
      limit 100)
), reached as materialized (
    -- The consumers are still working on messages that were sent at this time.
    select min(sent_at) as sent_at from attempted where sent_at <= ended_at
), lost as (
    select ctid
      from page
     where sent_at < ends
       -- SQS keeps no order, so a message may still be waiting although the consumers have reached slightly later ones.
       and (sent_at < now() - make_interval(secs => $2)
            or ((select sent_at from reached) <= sent_at + (now() - sent_at) / 10) is not true)
), requeued as materialized (
    -- A row that has changed since it was read has a new address, and is left alone.
    select job_id, requeue_count + 1 as requeue_count
      from tailcar_outbox.outbox
     where ctid = any(array(table lost))
       for no key update skip locked
), last as (
    select enqueued_at, job_id
      from (select enqueued_at, job_id from silent where (select count(*) from silent) = greatest($3, 100000)
             union all
            select enqueued_at, job_id from oldest where (select count(*) from silent) < greatest($3, 100000)) as passed
     where (select count(*) from oldest) >= $3
     order by enqueued_at desc, job_id desc
     limit 1
), repaired as (
    select job_id, requeue_count from requeued
     union all
    select job_id, requeue_count from tailcar_outbox.tailcar_restore_turns(array(select job_id from page where is_parked))
)
select place.destination as "destination!", last.enqueued_at as "enqueued_at?", last.job_id as "job_id?",
       array(select job_id from silent order by enqueued_at, job_id offset $3) as "left_over!",
       array(select job_id from repaired) as "requeued_ids!", array(select requeue_count from repaired) as "requeue_counts!",
       (select tailcar_outbox.tailcar_resend(array_agg(job_id), array_agg(now()), 'lost') from requeued) as "requeued!"
  from place
  left join last on true
