-- redrive::move_jobs
--
-- The jobs are locked already. A job gets a new event; an event for others, whose job has the same id, is sent again.
-- $1 job ids, $2 whether it is a dry run, $3 the version of the message, $4 seconds between two events.
with picked as (
    select job.job_id, job.job_type, job.destination, job.status, job.dead_reason, job.finished_at,
           job.redrive_generation + 1 as generation,
           -- A job that was cancelled before its time is scheduled again.
           case when job.dead_reason = 'CANCELLED' then job.enqueued_at end as run_at,
           job.dead_reason = 'STALE'
               or coalesce(w.generation > job.window_generation, false)
               as stale,
           (select sequence from tailcar_outbox.outbox_event where event_id = job.job_id and job.destination like '%.fifo') as sequence
      from tailcar_outbox.job
      left join tailcar_outbox.collection_window w using (dataset, window_start)
     where job.job_id = any($1)
), queued as materialized (
    -- An earlier slow redrive holds back this one's events of the same keys. If they became due meanwhile, they would
    -- all be sent at once; so this one's turn begins when that one's ends.
    select destination,
           (select max(next_attempt_at) + make_interval(secs => $4::double precision)
              from tailcar_outbox.outbox_event event
             where event.destination = picked.destination
               and event.status = 'NEW'
               and event.attempt_count = 0
               and event.next_attempt_at > statement_timestamp()) as free_at
      from picked
     where sequence is not null
       and $4::double precision > 0
     group by destination
), due as (
    select job_id, generation, run_at,
           tailcar_outbox.tailcar_event_id(job_type, job_id, generation) as event_id,
           -- Not now(), which is before the wait for the locks.
           coalesce(free_at, statement_timestamp())
               + make_interval(secs => $4::double precision
                                       * (row_number() over (order by sequence, finished_at, job_id) - 1)) as sent_at
      from picked
      left join queued using (destination)
     where status = 'DEAD'
       and not stale
), redriven as (
    update tailcar_outbox.job
       set status             = 'PENDING',
           redrive_generation = due.generation,
           attempt_count      = 0,
           blocked_count      = 0,
           deferred_count     = 0,
           next_attempt_at    = greatest(now(), due.run_at),
           claimed_by         = null,
           lease_until        = null,
           dead_reason        = null,
           last_error         = null,
           last_requeued_at   = null,
           requeue_count      = 0,
           dismissed_at       = null,
           -- Its age counts from when it can be woken: a slow rate must not let it expire.
           enqueued_at        = greatest(due.sent_at, due.run_at),
           finished_at        = null
      from due
     where job.job_id = due.job_id
       and not $2
    returning job.job_id, job.job_type, job.destination, job.redrive_generation, job.trace_header,
              job.kept_ordering_key, due.event_id, job.enqueued_at as sent_at, job.next_attempt_at
), woken as (
    insert into tailcar_outbox.outbox_event (event_id, job_id, event_type, destination, redrive_generation, body,
                              ordering_key, trace_header, created_at, next_attempt_at)
    select event_id, job_id, job_type, destination, redrive_generation,
           tailcar_outbox.tailcar_message($3, job_type, job_id, redrive_generation),
           coalesce((select before.ordering_key
                       from tailcar_outbox.outbox_event before
                      where before.event_id
                            = tailcar_outbox.tailcar_event_id(redriven.job_type, redriven.job_id, redriven.redrive_generation - 1)),
                    kept_ordering_key),
           trace_header,
           next_attempt_at,
           sent_at
      from redriven
     where event_id <> job_id
), sent_again as (
    update tailcar_outbox.outbox_event event
       set status             = 'NEW',
           redrive_generation = redriven.redrive_generation,
           send_round         = event.send_round + 1,
           attempt_count      = 0,
           next_attempt_at    = redriven.sent_at,
           dead_reason        = null,
           last_error         = null
      from redriven
     where event.event_id = redriven.job_id
       and event.status = 'DEAD'
), marked as (
    update tailcar_outbox.job
       set dead_reason = 'STALE'
      from picked
     where job.job_id = picked.job_id
       and picked.status = 'DEAD'
       and picked.stale
       and picked.dead_reason <> 'STALE'
       and not $2
)
select asked.job_id as "job_id!", picked.status as "status?", picked.stale as "stale?", due.event_id as "event_id?"
  from unnest($1) as asked (job_id)
  left join picked using (job_id)
  left join due using (job_id)
 order by picked.sequence, picked.finished_at, asked.job_id
