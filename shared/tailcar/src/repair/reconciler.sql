-- reconciler::requeue
--
-- $1 seconds of silence before the first requeue and $2 at most, $3 jobs in a page, $4 $5 $6 the position after which
-- it begins, $7 the version of the message.
--
-- In an outage the statistics still say that the index job_unfinished is empty, so to the planner reading all of it
-- is free. Hence no min(), a page that is cut in the index's own order, and `status` where a job is found by its id.
with place as materialized (
    select destination from tailcar_outbox.job where finished_at is null and destination >= $4 order by 1 limit 1
), page as materialized (
    select destination, enqueued_at, job_id, patience.ends,
           tailcar_outbox.tailcar_event_id(job_type, job_id, redrive_generation) as event_id,
           heard_at < patience.ends as is_silent
      from (select destination, enqueued_at, job_id, job_type, redrive_generation, requeue_count,
                   greatest(next_attempt_at, last_requeued_at, lease_until) as heard_at
              from tailcar_outbox.job
             where finished_at is null
               and destination = (select destination from place)
               and enqueued_at <= now()
               and (enqueued_at, job_id)
                   > (case when (select destination from place) = $4 then $5 else '-infinity'::timestamptz end, $6)
             order by enqueued_at
             fetch first (select $3::bigint) rows with ties) as oldest
     cross join lateral (
           select now() - make_interval(secs => least($1 * power(2, least(requeue_count, 30)), $2))
           ) as patience (ends)
     order by enqueued_at, job_id
     limit $3
), lost as (
    select job.job_id, e.event_id
      from page
      join tailcar_outbox.job using (job_id)
      join tailcar_outbox.outbox_event e
        on e.event_id = tailcar_outbox.tailcar_event_id(job.job_type, job.job_id, job.redrive_generation)
     where page.is_silent
       and job.status not in ('SUCCEEDED', 'DEAD')
       and e.status = 'PUBLISHED'
       and e.published_at < page.ends
       for update of job, e skip locked
), event as (
    update tailcar_outbox.outbox_event e
       set status          = 'NEW',
           send_round      = e.send_round + 1,
           published_at    = null,
           attempt_count   = 0,
           next_attempt_at = now(),
           last_error      = null
      from lost
     where e.event_id = lost.event_id
    returning e.job_id
), eventless as (
    select job_id, job_type, destination, redrive_generation, trace_header, requeue_count
      from tailcar_outbox.job
     -- Not "not exists", which old statistics turn into a scan of all events.
     where job_id = any(array(select job_id
                                from page
                               where is_silent
                                 and (select true from tailcar_outbox.outbox_event e where e.event_id = page.event_id) is null))
       and status not in ('SUCCEEDED', 'DEAD')
       for update skip locked
), rewritten as (
    insert into tailcar_outbox.outbox_event (event_id, job_id, event_type, destination, redrive_generation, trace_header,
                              send_round, body)
    select tailcar_outbox.tailcar_event_id(job_type, job_id, redrive_generation), job_id, job_type, destination,
           redrive_generation, trace_header, requeue_count + 1,
           -- An integration event's content is gone. The relay makes an empty one DEAD, for a person to dismiss.
           case job_type when 'tailcar-event' then ''
                         else tailcar_outbox.tailcar_message($7, job_type, job_id, redrive_generation)
           end
      from eventless
        on conflict do nothing
    returning job_id
), requeued as (
    update tailcar_outbox.job
       set last_requeued_at = now(),
           requeue_count    = job.requeue_count + 1
      from (select job_id from event union all select job_id from rewritten) as woken
     where job.job_id = woken.job_id
    returning job.job_id, job.requeue_count
), last as (
    select enqueued_at, job_id
      from page
     where (select count(*) from page) = $3
     order by enqueued_at desc, job_id desc
     limit 1
)
select place.destination as "destination!", last.enqueued_at as "enqueued_at?", last.job_id as "job_id?",
       requeued.job_id as "requeued_id?", requeued.requeue_count as "requeue_count?"
  from place
  left join last on true
  left join requeued on true
