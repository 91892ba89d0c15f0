-- Ends the claim of a job that has not succeeded, as tailcar_end_attempt has decided. The job is due again after `delay`, unless it
-- dies. `ending` is one of these:
--
--   retry       The attempt failed. It counts, and the job dies if it was the last.
--   block       The job was interrupted, for example by a lock or a shutdown. It normally gets its attempt back.
--   defer       The job was snoozed, and gets its attempt back.
--   skip        The job was claimed but never started, and gets its attempt back.
--   bury        The job has failed permanently. It becomes DEAD, with `reason` as its dead_reason.
--   unrunnable  The caller's release cannot run the job. tailcar_wait_for_release chooses the delay.
--
-- With retry, block and defer, `reason` may name the cause to record in job.last_ending. With skip, the reason PUT_BACK says that
-- the caller keeps the message and will try to claim the job again, so it needs no new message. The outcome is one of these:
--
--   dead       The job has died.
--   in_outbox  The job's event will be sent again, so the caller may delete its message.
--   waiting    The caller must keep the message, which has to be delivered again at the time `due`.
--   lost       The claim no longer held the job, and nothing was changed.
CREATE OR REPLACE FUNCTION tailcar_give_back(
    id text,
    holder uuid,
    attempt integer,
    generation integer,
    ending text,
    delay interval,
    error text,
    reason text,
    OUT outcome text,
    OUT due timestamp with time zone
)
 RETURNS record
 LANGUAGE plpgsql
 SET enable_seqscan TO 'off'
 SET search_path TO 'pg_catalog', 'tailcar_outbox', 'pg_temp'
AS $function$
begin
    if ending = 'unrunnable' then
        select * into outcome, due from tailcar_wait_for_release(id, holder, attempt, generation, error, reason);
        return;
    end if;
    update job
       set (status, dead_reason, finished_at, attempt_count, blocked_count, last_ending) = (
               select case when death is null then 'RETRY' else 'DEAD' end,
                      death,
                      case when death is not null then clock_timestamp() end,
                      attempt_count - (not counts and ending <> 'bury')::integer,
                      case when counts then 0 else blocked_count + (ending = 'block')::integer end,
                      case when ending = 'bury' then 'failed'
                           -- The value 'process' marks a job that needs a process of its own. A skipped job keeps that mark,
                           -- since it has not run, and so has not shown that it is harmless.
                           when reason = 'PROCESS' or ending = 'skip' and last_ending = 'process' then 'process'
                           when counts then 'failed'
                           when ending = 'defer' then case reason when 'UNKNOWN_JOB_TYPE' then 'no_handler' else 'snoozed' end
                           when reason in ('LOCK', 'CONNECTION', 'SHUTDOWN', 'DEADLINE') then lower(reason collate "C")
                           else 'other'
                      end
                 -- Every 20th blocked claim in a row uses up an attempt, so that a job which is always blocked eventually dies.
                 from (select ending = 'retry' or ending = 'block' and blocked_count + 1 >= 20) as attempt (counts),
                      lateral (select case when ending = 'bury' then reason
                                           when counts and attempt_count >= max_attempts then 'ATTEMPTS_EXHAUSTED'
                                      end) as verdict (death)),
           deferred_count  = deferred_count + (ending = 'defer')::integer,
           next_attempt_at = case when ending = 'bury' then next_attempt_at else clock_timestamp() + delay end,
           last_error      = error,
           claimed_by      = null,
           lease_until     = null
     where job_id = id
       and claimed_by = holder
       and status = 'CLAIMED'
       and attempt_count = attempt
       and redrive_generation = generation
    returning case when status = 'DEAD' then 'dead'
                   when ending = 'skip' and reason = 'PUT_BACK' then 'waiting'
                   when tailcar_wait_in_outbox(job_type, job_id, redrive_generation, destination, next_attempt_at) then 'in_outbox'
                   else 'waiting'
              end,
              next_attempt_at
         into outcome, due;
    outcome := coalesce(outcome, 'lost');
end
$function$;
