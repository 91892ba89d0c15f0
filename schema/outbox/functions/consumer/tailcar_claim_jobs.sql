-- Decides what to do with each message of a batch, and claims the jobs that may run. A message names a job and a
-- generation. The result has a row for each message, where `place` is its position in the arrays and `answer` is one of
-- these:
--
--   won         The caller has claimed the job, which is returned in `claimed`.
--   held        Another claim holds the job, or another transaction has locked it. If the batch has the same message
--               twice and the first one wins, the second is held too.
--   early       The job is not due, or its destination is paused. `wait` says for how long.
--   in_outbox   The job is early, and its event will be sent again, so the caller may delete this message.
--   suspect     The job must not run beside others (see tailcar_needs), and was not claimed. To claim it, call again
--               with `alone` set to true, by which the caller says that it will give the job that isolation.
--   stale       The job was obsolete, and this call has made it DEAD. Either the window of collected data that it
--               belongs to has a newer generation, or it is the failure job of a job that has since been redriven.
--   expired     The job was past its max_age, and this call has made it DEAD.
--   exhausted   The job had no attempt left, and this call has made it DEAD.
--   finished    The job had already succeeded or died, or an operator has deleted it.
--   superseded  The message is of an older generation than the job.
--   unmatched   This destination has no such job, or the job has not reached the message's generation.
--
-- If `lease` is null, no job is claimed, and a job that could have run is treated as early.
CREATE OR REPLACE FUNCTION tailcar_claim_jobs(queue text, job_ids text[], generations integer[], lease interval, alone boolean)
 RETURNS TABLE(place bigint, job_id text, answer text, wait interval, claimed job)
 LANGUAGE plpgsql
 SET plan_cache_mode TO 'force_generic_plan'
 SET enable_seqscan TO 'off'
 SET lock_timeout TO '5s'
 SET search_path TO 'pg_catalog', 'tailcar_outbox', 'pg_temp'
AS $function$
#variable_conflict use_column
begin
    -- A job with a single attempt must not start twice. So its claim has to reach the disk, or a crash of the server could undo it.
    if alone and current_setting('synchronous_commit') = 'off' then
        perform tailcar_flush_commit()
           from job
          where job_id = any(job_ids) and 1 in (max_attempts, (tailcar_declared_type(job_type)).max_attempts);
    end if;

    return query
    with asked as (
        select job_id, generation, place,
               row_number() over (partition by job_id, generation order by place) as turn
          from unnest(job_ids, generations) with ordinality as asked (job_id, generation, place)
    ), locked as (
        select job_id, job_type, status, redrive_generation, attempt_count, attempts as max_attempts, age as max_age,
               tailcar_needs(status, attempts - attempt_count, blocked_count, last_ending, payload_bytes) as needs,
               case when status in ('PENDING', 'RETRY') and ready_at is null
                         and (group_name is not null or death is null and (select tailcar_limits_groups(queue)))
                         and tailcar_park_if_barred(job_id, queue, group_name) then tailcar_parked()
                    else next_attempt_at
               end as next_attempt_at,
               lease_until, enqueued_at + age as expires_at,
               dataset, window_start, window_generation, payload_bytes, death
          from (select *
                  from job
                 where job_id = any(job_ids)
                   and destination = queue
                 order by job_id
                   for no key update skip locked) as job
          left join tailcar_limits_from_type(job_type, attempt_count, job.max_attempts, job.max_age,
                                             awaits_max_attempts, awaits_max_age) as typed on true
         cross join lateral (select coalesce(typed.max_attempts, job.max_attempts), coalesce(typed.max_age, job.max_age))
               as limits (attempts, age)
    ), answered as (
        select asked.place, asked.job_id, locked.max_attempts, locked.max_age,
               case
                   when locked.job_id is null then
                       -- The job was not locked above. Either another transaction has locked it, or this destination has no such
                       -- job. A read without a lock can tell which, since a job's destination never changes.
                       --
                       -- If a rate limit has admitted the job, other jobs may be waiting for it to start, which it cannot do
                       -- while it is locked. tailcar_lapse lets them stop waiting. That function is volatile, so PostgreSQL calls
                       -- it even though its result is unused.
                       coalesce((select 'held'
                                   from (select case when group_name is not null and status <> 'CLAIMED'
                                                     then tailcar_lapse(job_id) end
                                           from job
                                          where job_id = asked.job_id and destination = queue) as skipped), 'unmatched')
                   when asked.generation > locked.redrive_generation then 'unmatched'
                   when asked.generation < locked.redrive_generation then 'superseded'
                   when locked.status in ('SUCCEEDED', 'DEAD') then 'finished'
                   when locked.status = 'CLAIMED' and locked.lease_until > now() then 'held'
                   when locked.status <> 'CLAIMED' and locked.next_attempt_at > now() then 'early'
                   -- A large payload (payload_bytes is set) needs much memory even if this call only makes the job DEAD: the row
                   -- is still returned with its payload, and a failure job gets a copy of that. So this check precedes those that
                   -- end a job.
                   when locked.payload_bytes is not null and not alone then 'suspect'
                   when collection_window.generation > locked.window_generation or tailcar_was_redriven(locked.death) then 'stale'
                   when locked.expires_at <= now() then 'expired'
                   when locked.attempt_count >= locked.max_attempts then 'exhausted'
                   -- The pause is checked after the conditions that end a job, so that jobs still expire during a pause.
                   when lane.paused_until > now() or lease is null then 'early'
                   when locked.needs <> 'nothing' and not alone then 'suspect'
                   when asked.turn > 1 then 'held'
                   else 'won'
               end as answer,
               greatest(case locked.status
                            when 'CLAIMED' then locked.lease_until - now()
                            else locked.next_attempt_at - now()
                        end,
                        lane.paused_until - now()) as remaining
          from asked
          left join locked on locked.job_id = asked.job_id
          left join collection_window
            on collection_window.dataset = locked.dataset
           and collection_window.window_start = locked.window_start
          left join lane on lane.destination = queue
    ), verdict as (
        select distinct job_id, answer, max_attempts, max_age
          from answered
         where answer in ('stale', 'expired', 'exhausted', 'won')
    ), in_outbox as materialized (
        select job_id,
               tailcar_wait_in_outbox(job_type, job_id, redrive_generation, queue, next_attempt_at) as is_renewed
          from locked
         where job_id = any(array(select job_id from answered where answer = 'early'))
    ), moved as (
        update job
           set status        = case when answer = 'won' then 'CLAIMED' else 'DEAD' end,
               -- If another transaction has changed the job since this statement began, PostgreSQL first computes the new row
               -- from the old version and checks its constraints, and only then repeats that with the version that was locked.
               -- The old version may have no attempt left, so `least` keeps the discarded first row from exceeding max_attempts
               -- and failing the statement.
               attempt_count = least(attempt_count + (answer = 'won')::integer, verdict.max_attempts),
               max_attempts  = verdict.max_attempts,
               max_age       = verdict.max_age,
               claimed_by    = case when answer = 'won' then tailcar_claim_token() end,
               lease_until   = case when answer = 'won' then now() + lease end,
               finished_at   = case when answer <> 'won' then now() end,
               dead_reason   = case answer when 'stale' then 'STALE'
                                           when 'expired' then 'EXPIRED'
                                           when 'exhausted' then 'ATTEMPTS_EXHAUSTED'
                               end,
               -- If an exhausted job is still CLAIMED, its process died without storing an error, so one is written here.
               last_error    = case when answer = 'exhausted' and status = 'CLAIMED'
                                    then 'the last attempt never ended: its function was killed, ran out of time or of memory'
                                    when answer = 'stale' and death is not null then 'skipped, since the dead job was redriven'
                                    else last_error
                               end
          from verdict
         where job.job_id = verdict.job_id
        returning job.job_id, job.lease_until, job
    )
    select answered.place, answered.job_id,
           case when answered.answer = 'early' and in_outbox.is_renewed then 'in_outbox'
                when answered.answer = 'unmatched' and tailcar_was_deleted(answered.job_id) then 'finished'
                else answered.answer
           end,
           case when answered.answer not in ('held', 'early') then null
                when answered.remaining > interval '0' then answered.remaining
                when moved.lease_until is not null then lease
           end,
           moved.job
      from answered
      left join moved on moved.job_id = answered.job_id
      left join in_outbox on in_outbox.job_id = answered.job_id;
end
$function$;
