-- Consumers in any language: tailcar_claim, tailcar_finish and tailcar_fail. They and the Rust consumer call the same rules.

create function tailcar_resend(job_type text, job_id text, generation integer, due timestamptz) returns boolean
    language plpgsql volatile
    set enable_seqscan = off
as $$
begin
    -- Also raises the round of an event that is still NEW, so that the relay which has just sent it cannot mark it.
    update outbox_event
       set status          = 'NEW',
           send_round      = send_round + 1,
           published_at    = null,
           attempt_count   = 0,
           next_attempt_at = due,
           last_error      = null
     where event_id = (select event_id
                         from outbox_event
                        where event_id = tailcar_event_id($1, $2, generation)
                          and dead_reason is null
                          for no key update skip locked);
    return found;
end
$$;
comment on function tailcar_resend is
    'Makes a job''s event NEW again. Only if it returns true may the message be deleted. The caller has locked the job.';

create or replace function tailcar_wait_in_outbox(job_type text, job_id text, generation integer, queue text, due timestamptz)
    returns boolean
    language plpgsql volatile security definer
    set enable_seqscan = off
as $$
begin
    -- `make smoke` needs the messages of its jobs in the queue, to purge them.
    if (due <= clock_timestamp() + interval '1 minute' or job_type = 'tailcar-smoke')
       and not exists (select from lane where destination = queue and paused_until > now()) then
        return false;
    end if;
    return tailcar_resend(job_type, job_id, generation, due);
end
$$;
comment on function tailcar_wait_in_outbox is
    'Calls tailcar_resend if the job waits for more than a minute or its destination is paused.';

create function tailcar_claim_jobs(queue text, job_ids text[], generations integer[], lease interval, alone boolean)
    returns table (place bigint, job_id text, answer text, wait interval, claimed job)
    language plpgsql volatile
    set plan_cache_mode = force_generic_plan
    set enable_seqscan = off
as $$
#variable_conflict use_column
begin
    return query
    with asked as (
        select job_id, generation, place,
               row_number() over (partition by job_id, generation order by place) as turn
          from unnest(job_ids, generations) with ordinality as asked (job_id, generation, place)
    ), locked as (
        select job_id, job_type, status, redrive_generation, attempt_count, blocked_count, max_attempts, next_attempt_at,
               lease_until, enqueued_at + max_age as expires_at,
               dataset, window_start, window_generation
          from job
         where job_id = any(job_ids)
           and destination = queue
         order by job_id
           for no key update skip locked
    ), answered as (
        select asked.place, asked.job_id,
               case
                   when locked.job_id is null then
                       -- Safe without a lock: a job's destination never changes.
                       case when exists (select from job where job_id = asked.job_id and destination = queue)
                            then 'held' else 'unmatched' end
                   when asked.generation > locked.redrive_generation then 'unmatched'
                   when asked.generation < locked.redrive_generation then 'superseded'
                   when locked.status in ('SUCCEEDED', 'DEAD') then 'finished'
                   when locked.status = 'CLAIMED' and locked.lease_until > now() then 'held'
                   when locked.status <> 'CLAIMED' and locked.next_attempt_at > now() then 'early'
                   when collection_window.generation > locked.window_generation then 'stale'
                   when locked.expires_at <= now() then 'expired'
                   when locked.attempt_count >= locked.max_attempts then 'exhausted'
                   -- After the checks that end a job, so that jobs still expire during a pause.
                   when lane.paused_until > now() or lease is null then 'early'
                   -- These run alone, because a job may kill the process: one whose last attempt never ended; one with a
                   -- single attempt left, which a neighbour could use up; one that was blocked twice, which may be the cause.
                   when (locked.status = 'CLAIMED' or locked.attempt_count + 1 = locked.max_attempts or locked.blocked_count > 1)
                        and not alone
                   then 'suspect'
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
        select distinct job_id, answer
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
               -- `least`, since PostgreSQL may check the constraint on the row as it was before the lock.
               attempt_count = least(attempt_count + (answer = 'won')::integer, max_attempts),
               claimed_by    = case when answer = 'won' then gen_random_uuid() end,
               lease_until   = case when answer = 'won' then now() + lease end,
               finished_at   = case when answer <> 'won' then now() end,
               dead_reason   = case answer when 'stale' then 'STALE'
                                           when 'expired' then 'EXPIRED'
                                           when 'exhausted' then 'ATTEMPTS_EXHAUSTED'
                               end,
               -- Its process died without storing an error, so we write one.
               last_error    = case when answer = 'exhausted' and status = 'CLAIMED'
                                    then 'the last attempt never ended: its function was killed, ran out of time or of memory'
                                    else last_error
                               end,
               keeps_workflow = keeps_workflow or redrive_generation > 0 and attempt_count + blocked_count + deferred_count = 0
          from verdict
         where job.job_id = verdict.job_id
        returning job.job_id, job.lease_until, job
    )
    select answered.place, answered.job_id,
           case when answered.answer = 'early' and in_outbox.is_renewed then 'in_outbox' else answered.answer end,
           case when answered.answer not in ('held', 'early') then null
                when answered.remaining > interval '0' then answered.remaining
                when moved.lease_until is not null then lease
           end,
           moved.job
      from answered
      left join moved on moved.job_id = answered.job_id
      left join in_outbox on in_outbox.job_id = answered.job_id;
end
$$;
comment on function tailcar_claim_jobs is
    'Answers messages, each of which names a job and a generation, and claims the jobs that may run. One that must run alone is claimed only with alone, and none without a lease.';
comment on function tailcar_claim_new is
    'Claims those of the jobs that have never run and that nothing holds back. tailcar_claim_jobs judges all others.';

create function tailcar_give_back(id text, holder uuid, attempt integer, generation integer, ending text, delay interval,
                                  error text, reason text, out outcome text, out due timestamptz)
    language plpgsql volatile
    set enable_seqscan = off
as $$
begin
    update job
       set (status, dead_reason, finished_at, attempt_count, blocked_count) = (
               select case when death is null then 'RETRY' else 'DEAD' end,
                      death,
                      case when death is not null then clock_timestamp() end,
                      attempt_count - (not counts and ending <> 'bury')::integer,
                      case when counts then 0 else blocked_count + (ending = 'block')::integer end
                 -- Every 20th blocked claim in a row counts, so that a job that is always blocked ends.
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
                   when tailcar_wait_in_outbox(job_type, job_id, redrive_generation, destination, next_attempt_at) then 'in_outbox'
                   else 'waiting'
              end,
              next_attempt_at
         into outcome, due;
    outcome := coalesce(outcome, 'lost');
end
$$;
comment on function tailcar_give_back is
    'Ends a claim whose job was not done. With the ending retry the attempt counts; with block, defer and skip it does not; with bury the job is DEAD of reason. The outcome is waiting, in_outbox, dead or lost.';

create function tailcar_pause(queue text, base interval, cap interval, out paused_until timestamptz)
    language plpgsql volatile
as $$
#variable_conflict use_column
begin
    insert into lane as known (destination, pause_count, paused_until)
    values (queue, 1, now() + least(base, cap))
        on conflict (destination) do update
       set pause_count  = known.pause_count + (known.paused_until is null or known.paused_until <= now())::integer,
           paused_by    = case when known.paused_until > now() then known.paused_by end,
           paused_until = case when known.paused_until > now() then greatest(known.paused_until, excluded.paused_until)
                               else now() + tailcar_backoff(base, cap, known.pause_count)
                          end
    returning known.paused_until into paused_until;
end
$$;
comment on function tailcar_pause is
    'Pauses a destination for base. Until a job succeeds each further pause doubles, up to cap. One that has not ended only grows to last base from now.';

create function tailcar_backoff(base interval, cap interval, doublings integer) returns interval
    language sql immutable parallel safe
as $$
    select pg_catalog.make_interval(secs => least(date_part('epoch', base) * power(2, least(doublings, 30)), date_part('epoch', cap)))
$$;
comment on function tailcar_backoff is 'A wait that doubles up to a cap.';

create function tailcar_read_message(message text, out job_id text, out generation integer)
    language plpgsql stable parallel safe
as $$
declare
    fields jsonb;
begin
    fields := message::jsonb;
    job_id := fields ->> 'job_id';
    generation := fields ->> 'redrive_generation';
    if fields is distinct from tailcar_message(1, fields ->> 'event_type', job_id, generation)::jsonb or generation < 0 then
        job_id := null;
    end if;
exception when data_exception or program_limit_exceeded then
    job_id := null;
end
$$;
comment on function tailcar_read_message is 'The job that a message names. The id is null unless tailcar_message could have written it.';

create function tailcar_claim(destination text, message text, lease interval, job_types text[] default null,
                              out action text, out job_id text, out token uuid, out job_type text, out payload jsonb,
                              out key text, out attempt integer, out max_attempts integer, out deferrals integer,
                              out enqueued_at timestamptz)
    language plpgsql volatile security definer
    set enable_seqscan = off
as $$
declare
    asked    constant record := tailcar_read_message(message);
    answered record;
    won      job;
    age      interval;
begin
    if lease not between interval '1 microsecond' and interval '1 day' then
        raise invalid_parameter_value using message = 'lease is not above zero and at most a day';
    end if;
    select * into answered from tailcar_claim_jobs(destination, array[asked.job_id], array[asked.generation], lease, true);
    job_id := asked.job_id;
    won := answered.claimed;
    age := now() - won.enqueued_at;

    if answered.answer = 'early' then
        -- `make smoke` needs the messages of its jobs in the queue, to purge them.
        select case when job.job_type = 'tailcar-smoke' then 'KEEP'
                    when tailcar_resend(job.job_type, job.job_id, redrive_generation, next_attempt_at) then 'DELETE'
                    else 'KEEP'
               end
          into action
          from job
         where job.job_id = asked.job_id;
    elsif answered.answer in ('unmatched', 'held') then
        action := 'KEEP';
    elsif answered.answer <> 'won' then
        action := 'DELETE';
    elsif won.job_type = 'tailcar-smoke' then
        perform tailcar_complete(array[won.job_id], array[won.claimed_by], array[won.attempt_count], array[won.redrive_generation]);
        action := 'DELETE';
    elsif won.job_type <> all(job_types) then
        -- A deploy that knows the type may be on its way.
        action := (tailcar_fail(won.job_id, won.claimed_by, case when age < interval '1 hour' then 'later' else 'permanent' end,
                                pg_catalog.format('the pipeline has no handler for %s jobs in %s', won.job_type, won.destination),
                                least(greatest(age, interval '10 seconds'), interval '5 minutes'), 'UNKNOWN_JOB_TYPE')).action;
    else
        select 'RUN', won.claimed_by, won.job_type, won.payload, won.job_key, won.attempt_count, won.max_attempts,
               won.deferred_count, won.enqueued_at
          into action, token, job_type, payload, key, attempt, max_attempts, deferrals, enqueued_at;
    end if;
end
$$;
comment on function tailcar_claim is
    'Claims the job of a message. The action is RUN, or else what to do with the message: DELETE or KEEP. docs/protocol.md explains it.';

create function tailcar_finish(job_id text, token uuid) returns void
    language plpgsql volatile security definer
    set enable_seqscan = off
    -- A writer that is cancelling the job may be waiting for a row of the handler, and would become the victim of the deadlock.
    set lock_timeout = '50ms'
as $$
declare
    held record;
begin
    if (current_setting('tailcar.claim', true) = token::text) is not true then
        raise exception 'this is not the transaction that was opened for the job: its handler has committed or rolled back'
            using errcode = 'TC002', hint = 'Begin the transaction with set_config(''tailcar.claim'', token, true).';
    end if;
    select attempt_count, redrive_generation, dataset, window_start, window_generation into held
      from job
     where job.job_id = $1 collate "C" and claimed_by = token;
    if held.dataset is not null then
        perform from collection_window
          where (dataset, window_start, generation) = (held.dataset, held.window_start, held.window_generation)
            for share;
        if not found then
            raise exception 'the job''s window does not exist in the job''s generation' using errcode = 'TC003';
        end if;
    end if;
    if cardinality(tailcar_complete(array[job_id], array[token], array[held.attempt_count], array[held.redrive_generation])) = 0 then
        raise exception 'the claim is lost: the job was cancelled, or taken over after its lease' using errcode = 'TC001';
    end if;
end
$$;
comment on function tailcar_finish is
    'Completes a job in its handler''s transaction. It raises rather than let rows commit without that. docs/protocol.md explains it.';

create function tailcar_fail(job_id text, token uuid, kind text, error text, wait interval default null, reason text default null,
                             out action text, out state text)
    language plpgsql volatile security definer
    set enable_seqscan = off
as $$
declare
    base   constant interval := '2 seconds';
    cap    constant interval := '5 minutes';
    -- So that jobs which failed together do not retry together.
    jitter constant double precision := 0.5 + random() / 2;
    held   record;
    ending text;
    ended  record;
begin
    if kind is null or kind not in ('transient', 'permanent', 'later', 'busy', 'blocked') then
        raise invalid_parameter_value using message = 'kind is none of transient, permanent, later, busy and blocked';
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

    ending := case when kind = 'permanent' then 'bury'
                   when kind in ('later', 'busy') then 'defer'
                   -- A job with a single attempt must not start twice.
                   when kind = 'blocked' and held.max_attempts > 1 then 'block'
                   else 'retry'
              end;
    if kind = 'busy' then
        -- Enough for a daily quota, and a limit to a wrong Retry-After.
        wait := least(greatest(wait, base), interval '24 hours');
        perform tailcar_pause(held.destination, wait, greatest(wait, cap));
    elsif wait is not null then
        wait := least(greatest(wait, interval '0'), interval '1000 years');
    else
        wait := jitter * case ending
            when 'defer' then tailcar_backoff(base, cap, held.deferred_count)
            when 'block' then tailcar_backoff(base, '1 minute', held.blocked_count)
            else tailcar_backoff(coalesce(held.backoff_base, base), coalesce(held.backoff_cap, cap), held.attempt_count - 1)
        end;
    end if;
    ended := tailcar_give_back(job_id, token, held.attempt_count, held.redrive_generation, ending, wait,
                               left(coalesce(error, 'unknown'), 2000),
                               case when reason collate "C" ~ '^[A-Z][A-Z0-9_]*$' then reason else 'UNNAMED' end);

    state := case ended.outcome when 'dead' then 'dead' else 'retrying' end;
    action := case when ended.outcome <> 'waiting' then 'DELETE'
                   when tailcar_resend(held.job_type, job_id, held.redrive_generation, ended.due) then 'DELETE'
                   else 'KEEP'
              end;
end
$$;
comment on function tailcar_fail is
    'Ends a claim whose job was not done. The action says whether to DELETE or KEEP the message. docs/protocol.md explains it.';

do $$
declare
    name text;
begin
    foreach name in array '{tailcar_resend, tailcar_wait_in_outbox, tailcar_claim_jobs, tailcar_give_back, tailcar_pause,
                            tailcar_read_message, tailcar_claim, tailcar_finish, tailcar_fail}'::text[] loop
        execute format('alter function %I set search_path = pg_catalog, %I, pg_temp', name, current_schema());
    end loop;
end
$$;
revoke execute on function tailcar_claim, tailcar_finish, tailcar_fail from public;
grant execute on function tailcar_claim, tailcar_finish, tailcar_fail to tailcar_consumer;
