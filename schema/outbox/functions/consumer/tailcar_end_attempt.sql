-- Decides what becomes of a job whose attempt has not succeeded, and ends its claim. Every host only reports what has happened, so
-- this is the one place that chooses between a retry, a snooze and a death, and how long the job waits.
--
-- `kind`, `wait` and `reason` are those of tailcar_fail (see docs/protocol.md). Tailcar's own hosts have one more kind,
-- `not_started`, for a job that was claimed but then not allowed to start. They also know whether the handler has started, and what
-- its type declares, which may be newer than what is stored. The outcomes are those of tailcar_give_back.
CREATE OR REPLACE FUNCTION tailcar_end_attempt(
    id text,
    holder uuid,
    kind text,
    error text,
    wait interval,
    reason text,
    has_started boolean DEFAULT true,
    declared_attempts integer DEFAULT NULL::integer,
    declared_base interval DEFAULT NULL::interval,
    declared_cap interval DEFAULT NULL::interval,
    OUT outcome text,
    OUT due timestamp with time zone
)
 RETURNS record
 LANGUAGE plpgsql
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
begin
    select job.destination, attempt_count, job.max_attempts, redrive_generation, blocked_count, deferred_count,
           1 in (job.max_attempts, coalesce(declared_attempts, known.max_attempts)) as is_only_attempt,
           coalesce(declared_base, backoff_base, base) as backoff_base,
           -- With waits of up to an hour, tailcar_default_attempts last for a day.
           coalesce(declared_cap, backoff_cap, '1 hour') as backoff_cap
      into held
      from job
      left join tailcar_job_type as known on known.job_type = job.job_type collate "C"
     where job_id = id collate "C" and claimed_by = holder
       for no key update of job;
    if not found then
        outcome := 'lost';
        return;
    end if;

    ending := case when kind = 'permanent' then 'bury'
                   when kind = 'unrunnable' then 'unrunnable'
                   when kind = 'not_started' then 'skip'
                   when kind in ('later', 'busy', 'group_busy') then 'defer'
                   -- The handler may have called another service, whatever has stopped it, and that call must not be repeated.
                   when held.is_only_attempt and has_started then case held.max_attempts when 1 then 'retry' else 'bury' end
                   when kind = 'blocked' then 'block'
                   else 'retry'
              end;
    if ending = 'bury' and kind <> 'permanent' then
        reason := 'ATTEMPTS_EXHAUSTED';
    elsif ending = 'unrunnable' and reason is distinct from 'UNKNOWN_JOB_TYPE' then
        reason := 'BAD_PAYLOAD';
    elsif (reason collate "C" ~ '^[A-Z][A-Z0-9_]*$') is not true then
        reason := 'UNNAMED';
    end if;

    if kind = 'busy' then
        -- A day is long enough to wait out a daily quota, and limits the harm of a wrong Retry-After header. The job waits only for
        -- the shortest pause, so that it runs as soon as an operator ends a longer one.
        wait := least(greatest(wait, base), interval '24 hours');
        perform tailcar_pause(held.destination, wait, greatest(wait, cap));
    elsif kind = 'group_busy' then
        wait := least(greatest(coalesce(wait, tailcar_backoff(base, cap, held.deferred_count)), base), interval '24 hours');
    elsif wait is not null and kind <> 'out_of_time' then
        wait := least(greatest(wait, interval '0'), interval '1000 years');
    elsif kind = 'not_started' then
        wait := base;
    else
        backoff := jitter * case ending
            when 'defer' then tailcar_backoff(base, cap, held.deferred_count)
            -- A lock or a lost connection usually passes quickly.
            when 'block' then tailcar_backoff(base, '1 minute', held.blocked_count)
            else tailcar_backoff(held.backoff_base, held.backoff_cap, held.attempt_count - 1)
        end;
        wait := case when kind = 'out_of_time' then tailcar_out_of_time_delay(id, backoff, wait) else backoff end;
    end if;

    error := left(coalesce(error, 'unknown'), 2000);
    if kind = 'group_busy' then
        select * into outcome, due
          from tailcar_pause_group(id collate "C", holder, held.attempt_count, held.redrive_generation, wait, error collate "C");
    else
        select * into outcome, due
          from tailcar_give_back(id, holder, held.attempt_count, held.redrive_generation, ending, wait, error, reason);
    end if;
end
$function$;
