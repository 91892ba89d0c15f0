-- dead_letter::decide
--
-- $1 destination, $2 job ids and $3 their messages' generations, $4 seconds until the next message after the
-- first return and $5 the longest.
with asked as (
    select job_id, generation, position
      from unnest($2::text[], $3::integer[]) with ordinality as a (job_id, generation, position)
), returned as (
    -- It raises the round of a row that is unsent too, so that a relay which has been frozen since it sent this message cannot
    -- mark it.
    update tailcar_outbox.outbox
       set send_at       = case
               when is_parked then null
               -- The job or its destination only waits: nothing is broken. A pause holds the message back by itself.
               when greatest(next_attempt_at, (select paused_until from tailcar_outbox.lane where destination = $1))
                    > coalesce(sent_at, now())
               then greatest(next_attempt_at, now())
               else now() + make_interval(secs => least($4 * power(2, least(return_count, 30)), $5))
           end,
           sent_at       = null,
           hidden_until  = null,
           send_round    = send_round + 1,
           send_failures = 0,
           send_error    = 'its message reached the dead-letter queue',
           return_count  = return_count + 1
     where ctid = any(array(select ctid
                              from tailcar_outbox.outbox
                             where job_id = any($2) and destination = $1 and (lease_until > now()) is not true
                               and ((job_id, redrive_generation) in (select job_id, generation from asked)) is true
                               for no key update skip locked))
    returning job_id, redrive_generation
)
select case
         when (asked.job_id, asked.generation) in (table returned) then 'RETURNED'
         -- An operator has deleted the message's job. Another job may have its id by now.
         when (job.destination = $1 and asked.generation <= job.redrive_generation) is not true
              and tailcar_outbox.tailcar_was_deleted(asked.job_id) then 'FINISHED'
         when job.destination is null then 'UNKNOWN_JOB'
         when job.destination <> $1 then 'WRONG_DESTINATION'
         when asked.generation > job.redrive_generation then 'FUTURE_GENERATION'
         when asked.generation < job.redrive_generation then 'SUPERSEDED'
         when job.finished_at is not null then 'FINISHED'
         else 'HELD'
       end as "verdict!",
       extract(epoch from job.lease_until - now())::double precision as wait_seconds
  from asked
  left join lateral (select destination, redrive_generation, finished_at, lease_until
                       from tailcar_outbox.tailcar_job_detail
                      where job_id = asked.job_id
                      limit 1) as job on true
 order by asked.position
