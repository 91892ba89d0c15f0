-- Ends the claim of a job that has not succeeded, so that the job is retried later or dies. The action says whether to DELETE or
-- KEEP the message. docs/protocol.md explains it.
CREATE OR REPLACE FUNCTION tailcar_fail(
    job_id text,
    token uuid,
    kind text,
    error text,
    wait interval DEFAULT NULL::interval,
    reason text DEFAULT NULL::text,
    OUT action text,
    OUT state text
)
 RETURNS record
 LANGUAGE plpgsql
 SECURITY DEFINER
 SET enable_seqscan TO 'off'
 SET search_path TO 'pg_catalog', 'tailcar_outbox', 'pg_temp'
AS $function$
declare
    base   constant interval := '2 seconds';
    cap    constant interval := '5 minutes';
    -- Backoffs are multiplied by this random factor, so that jobs which failed together do not retry together.
    jitter constant double precision := 0.5 + random() / 2;
    held    record;
    ending  text;
    backoff interval;
    ended   record;
begin
    if kind is null or kind not in ('transient', 'permanent', 'later', 'busy', 'group_busy', 'blocked', 'unrunnable',
                                    'out_of_time') then
        raise invalid_parameter_value
            using message = 'kind is none of transient, permanent, later, busy, group_busy, blocked, unrunnable and out_of_time';
    end if;
    select job.job_type, job.destination, job.max_attempts, attempt_count, redrive_generation, blocked_count, deferred_count,
           backoff_base, backoff_cap
      into held
      from job
      left join tailcar_job_type as known on known.job_type = job.job_type collate "C"
     where job.job_id = $1 collate "C" and claimed_by = token
       for no key update of job;
    if not found then
        action := 'KEEP';
        return;
    end if;

    if kind = 'unrunnable' and reason is distinct from 'UNKNOWN_JOB_TYPE' then
        reason := 'BAD_PAYLOAD';
    end if;
    ending := case when kind = 'permanent' then 'bury'
                   when kind = 'unrunnable' then 'unrunnable'
                   when kind in ('later', 'busy', 'group_busy') then 'defer'
                   -- `blocked` means that the job was interrupted through no fault of its own, for example by a lock.
                   -- That normally uses up no attempt. It does for a job with a single attempt, which must not start
                   -- twice.
                   when kind = 'blocked' and held.max_attempts > 1 then 'block'
                   else 'retry'
              end;
    if kind = 'busy' then
        -- The wait that the handler asks for is limited to 24 hours. That is long enough to wait out a daily quota, and limits
        -- the harm if the handler passes on a wrong Retry-After header.
        wait := least(greatest(wait, base), interval '24 hours');
        perform tailcar_pause(held.destination, wait, greatest(wait, cap));
    elsif kind = 'group_busy' then
        wait := least(greatest(coalesce(wait, tailcar_backoff(base, cap, held.deferred_count)), base), interval '24 hours');
    elsif wait is not null and kind <> 'out_of_time' then
        wait := least(greatest(wait, interval '0'), interval '1000 years');
    else
        backoff := jitter * case ending
            when 'defer' then tailcar_backoff(base, cap, held.deferred_count)
            when 'block' then tailcar_backoff(base, '1 minute', held.blocked_count)
            else tailcar_backoff(coalesce(held.backoff_base, base), coalesce(held.backoff_cap, cap), held.attempt_count - 1)
        end;
        wait := case when kind = 'out_of_time' then tailcar_out_of_time_delay(job_id, backoff, wait) else backoff end;
    end if;
    error := left(coalesce(error, 'unknown'), 2000);
    if kind = 'group_busy' then
        ended := tailcar_pause_group(job_id collate "C", token, held.attempt_count, held.redrive_generation, wait,
            error collate "C");
    else
        ended := tailcar_give_back(job_id, token, held.attempt_count, held.redrive_generation, ending, wait, error,
                                   case when reason collate "C" ~ '^[A-Z][A-Z0-9_]*$' then reason else 'UNNAMED' end);
    end if;

    state := case ended.outcome when 'dead' then 'dead' else 'retrying' end;
    action := case when ended.outcome <> 'waiting' then 'DELETE'
                   when tailcar_resend(held.job_type, job_id, held.redrive_generation, ended.due) then 'DELETE'
                   else 'KEEP'
              end;
end
$function$;
