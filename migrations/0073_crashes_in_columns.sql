-- Two facts that decide how a job runs next get stored in columns, so that no decision depends on the wording of an error: that
-- an attempt has never ended, and that the child process of an attempt has died or stalled.

alter table job_failure add column has_ended boolean;
comment on column job_failure.has_ended is
    'False if the consumer vanished during the attempt, and a later claim took the job over or found it past its max_age. Null in '
    'rows from before 0.1.4.';

create or replace function tailcar_keep_failure() returns trigger
language plpgsql
as $$
declare
    has_vanished constant boolean := (new.status = 'CLAIMED' or new.dead_reason = 'EXPIRED') is true;
begin
    insert into job_failure (job_id, redrive_generation, attempt, has_ended, error)
    select old.job_id, old.redrive_generation, old.attempt_count, not has_vanished,
           case when has_vanished then 'the attempt never ended: its function was killed, ran out of time or of memory'
                else coalesce(new.last_error, 'unknown')
           end
     -- A cancellation is no failure.
     where new.dismissed_at is null
        on conflict do nothing;
    return null;
end
$$;

create or replace function tailcar_crashes(id text, generation integer, attempts integer) returns integer
language plpgsql stable set enable_seqscan = off
as $$
begin
    return attempts - (select coalesce(max(attempt), 0)
                         from job_failure
                        where job_id = id collate "C" and redrive_generation = generation
                          -- In a row from before 0.1.4, only the error tells whether the attempt has ended.
                          and coalesce(has_ended, not starts_with(error, 'the attempt never ended:')));
end
$$;

comment on column job.last_ending is
    'How the attempt ended that left last_error: failed, snoozed, no_handler, or what interrupted it without using an attempt: '
    'lock, connection, shutdown, deadline or other. It is process if a worker''s child process died or stalled, and the next '
    'attempt then gets a process to itself. Read it with tailcar_last_ending.';

create or replace function tailcar_last_ending(last_ending text, last_error text, blocked_count integer, deferred_count integer)
returns text
language sql immutable parallel safe
return case when last_error is null then null
            -- Consumers before 0.1.4 name no cause, and their rows from before the upgrade have no ending at all.
            when coalesce(last_ending, 'snoozed') = 'snoozed' and starts_with(last_error, 'the pipeline has no handler for ')
            then 'no_handler'
            when last_ending <> 'process' then last_ending
            when blocked_count > 0 then 'other'
            when deferred_count > 0 and last_ending is null then 'snoozed'
            else 'failed'
       end;

create or replace function tailcar_give_back(id text, holder uuid, attempt integer, generation integer, ending text,
                                             delay interval, error text, reason text, out outcome text, out due timestamptz)
language plpgsql set enable_seqscan = off
as $$
begin
    update job
       set (status, dead_reason, finished_at, attempt_count, blocked_count, last_ending) = (
               select case when death is null then 'RETRY' else 'DEAD' end,
                      death,
                      case when death is not null then clock_timestamp() end,
                      attempt_count - (not counts and ending <> 'bury')::integer,
                      case when counts then 0 else blocked_count + (ending = 'block')::integer end,
                      case when ending = 'bury' then 'failed'
                           -- A job that was not started has not shown that it is harmless.
                           when reason = 'PROCESS' or ending = 'skip' and last_ending = 'process' then 'process'
                           when counts then 'failed'
                           when ending = 'defer' then case reason when 'UNKNOWN_JOB_TYPE' then 'no_handler' else 'snoozed' end
                           when reason in ('LOCK', 'CONNECTION', 'SHUTDOWN', 'DEADLINE') then lower(reason collate "C")
                           else 'other'
                      end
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
    'Ends a claim whose job was not done. With the ending retry the attempt counts; with block, defer and skip it does not; with '
    'bury the job is DEAD of reason. With retry, block and defer, reason may name the cause for last_ending. The outcome is '
    'waiting, in_outbox, dead or lost.';

do $$
declare
    name text;
begin
    foreach name in array array['tailcar_keep_failure', 'tailcar_crashes', 'tailcar_give_back']
    loop
        execute format('alter function %I set search_path = pg_catalog, %I, pg_temp', name, current_schema());
    end loop;
end
$$;
