-- The facts that were missing to say why a job has not finished: how its last attempt ended, what state each worker is in, and
-- which job of each type has waited longest.

alter table job add column last_ending text;
comment on column job.last_ending is
    'How the attempt ended that left last_error: failed, snoozed, no_handler, or what interrupted it without using an attempt: '
    'lock, connection, shutdown, deadline or other. Read it with tailcar_last_ending.';
grant update (last_ending) on job to tailcar_consumer;

-- Consumers that are running now write the new column as soon as this commits. An installation's own roles would get the
-- permission only after the last migration, so it goes at once to whoever may claim a job.
do $$
declare
    consumer regrole;
begin
    for consumer in select grantee
                      from pg_attribute, aclexplode(attacl)
                     where attrelid = 'job'::regclass and attname = 'keeps_workflow' and privilege_type = 'UPDATE' and grantee <> 0
    loop
        execute format('grant update (last_ending) on job to %s', consumer);
    end loop;
end
$$;

create or replace function tailcar_give_back(
    id text, holder uuid, attempt integer, generation integer, ending text, delay interval, error text, reason text,
    out outcome text, out due timestamptz)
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
                      case when counts or ending = 'bury' then 'failed'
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
    'Ends a claim whose job was not done. With the ending retry the attempt counts; with block, defer and skip it does not; '
    'with bury the job is DEAD of reason. With block and defer, reason may name the cause for last_ending. The outcome is '
    'waiting, in_outbox, dead or lost.';

create function tailcar_last_ending(last_ending text, last_error text, blocked_count integer, deferred_count integer) returns text
language sql immutable parallel safe
return case when last_error is null then null
            -- Consumers before 0.1.4 name no cause, and their rows from before the upgrade have no ending at all.
            when coalesce(last_ending, 'snoozed') = 'snoozed' and starts_with(last_error, 'the pipeline has no handler for ')
            then 'no_handler'
            when last_ending is not null then last_ending
            when blocked_count > 0 then 'other'
            when deferred_count > 0 then 'snoozed'
            else 'failed'
       end;
comment on function tailcar_last_ending is
    'A job''s last_ending, also if an earlier release wrote the row. Null if no attempt has ended since it was enqueued or redriven.';

create function tailcar_crashes(id text, generation integer, attempts integer) returns integer
language plpgsql stable set enable_seqscan = off
as $$
begin
    return attempts - (select coalesce(max(attempt), 0)
                         from job_failure
                        where job_id = id collate "C" and redrive_generation = generation
                          and not starts_with(error, 'the attempt never ended:'));
end
$$;
comment on function tailcar_crashes is
    'How many of a job''s attempts in a row have never ended, including one that is claimed. tailcar_keep_failure marks them.';

create function tailcar_due_since(
    ending text, deferred_count integer, enqueued_at timestamptz, next_attempt_at timestamptz, lease_until timestamptz,
    admitted_at timestamptz, first_failed_at timestamptz)
returns timestamptz
language sql stable parallel safe
return case when lease_until <= now() then lease_until
            when ending = 'snoozed' then next_attempt_at
            -- The end of an earlier snooze is not stored, so the first failure stands in for it.
            when deferred_count > 0 and ending <> 'no_handler' then least(first_failed_at, next_attempt_at)
            else greatest(enqueued_at, admitted_at)
       end;
comment on function tailcar_due_since is
    'Since when a job could have finished. A wait for a run_at, a snooze or a turn does not count, but a backoff does.';

create function tailcar_admission_due_at(queue text) returns timestamptz
language plpgsql stable set enable_seqscan = off
as $$
begin
    return least(now(),
                 (select noted_at from tailcar_group_note where destination = queue collate "C" order by note_id limit 1),
                 (select greatest(look_at, (select admitted_at + period
                                              from tailcar_admission
                                              join tailcar_limit using (destination)
                                             where destination = queue collate "C" and group_name = ''
                                             order by admitted_at desc
                                             limit 1))
                    from tailcar_group_look
                   where destination = queue collate "C" and look_at > '-infinity'
                   order by look_at
                   limit 1));
end
$$;
comment on function tailcar_admission_due_at is
    'Since when tailcar_admit has had work to do in a destination. It is now() while the admission keeps up.';

create function tailcar_locked_by(id text) returns integer
language plpgsql stable set enable_seqscan = off
as $$
declare
    -- A transaction that locks or changes a row leaves its id in xmax.
    locker constant xid := (select xmax from job where job_id = id collate "C" and xmax <> 0 and xmax <> xmin);
begin
    return (select pid from pg_stat_activity where locker is not null and backend_xid = locker limit 1);
end
$$;
comment on function tailcar_locked_by is
    'The process whose open transaction has locked a job. It misses a lock that is shared, or taken within a savepoint.';

create function tailcar_survey(queue text, most bigint)
returns table (job_type text, phase text, ending text, jobs bigint, old_jobs bigint, due_since timestamptz, oldest_id text)
language plpgsql stable set plan_cache_mode = force_generic_plan set enable_seqscan = off set enable_bitmapscan = off
    set enable_sort = off set jit = off
as $$
#variable_conflict use_column
declare
    is_ordered constant boolean := exists (select from tailcar_limit where destination = queue collate "C" and in_order);
begin
    return query
    select job_type, phase, ending, count(*), count(*) filter (where since < now() - interval '15 minutes'), min(since),
           -- With its time in front of each id, min finds the oldest job, and no backlog has to be sorted.
           split_part(min((date_part('epoch', coalesce(started_at, since)) * 1000)::bigint || ' ' || job_id), ' ', 2)
      from (select job_id, job_type, ending, attempt_count + blocked_count >= 3 as has_many_starts,
                   case when lease_until > now() then 'running'
                        when lease_until is not null then 'lease_ended'
                        when next_at > now() and ending = 'snoozed' then 'snoozed'
                        when next_at > now() then 'backing_off'
                        when ready_at is not null then 'parked'
                        else 'ready'
                   end as phase,
                   case when lease_until > now() then to_timestamp(tailcar_claimed_ms(claimed_by) / 1000.0) end as started_at,
                   tailcar_due_since(
                       ending, deferred_count, enqueued_at, next_at, lease_until,
                       case when group_name is not null and (ready_at is null or ending is not null)
                            then (select admitted_at from tailcar_turn where job_id = due.job_id)
                       end,
                       case when deferred_count > 0 and ending <> 'snoozed'
                            then (select min(failed_at) from job_failure where job_id = due.job_id and failed_at >= enqueued_at)
                       end) as since,
                   is_ordered and group_name <> '' and ending is not null
                   and (select true
                          from tailcar_turn
                         where destination = queue collate "C" and state = 'waiting' and group_name = due.group_name
                         limit 1) as holds_group
              from (select job_id, job_type, group_name, attempt_count, blocked_count, deferred_count, claimed_by, lease_until,
                           enqueued_at, ready_at, coalesce(ready_at, next_attempt_at) as next_at,
                           tailcar_last_ending(last_ending, last_error, blocked_count, deferred_count) as ending
                      from job
                     where finished_at is null and destination = queue collate "C" and enqueued_at <= now()
                     order by enqueued_at
                     limit most) as due
            -- The offset keeps the planner from evaluating a column again for each use.
            offset 0) as classified
     group by job_type, phase, ending, has_many_starts, holds_group is true;
end
$$;
comment on function tailcar_survey is
    'Sorts up to most of a destination''s unfinished jobs, oldest first, into classes of jobs that are in the same situation, '
    'and names the oldest of each. Jobs that have started three times, and those that hold an ordered group, are classes of '
    'their own, so that no older job hides them. Scheduled jobs are left out.';
grant select on tailcar_turn to tailcar_reconciler;

alter table tailcar_backlog add column survey jsonb;
comment on column tailcar_backlog.survey is
    'The rows of tailcar_survey, if the backlog was too large for a page or a scrape to read it whole.';

create or replace function tailcar_measure_backlogs(most bigint) returns void
language plpgsql set plan_cache_mode = force_generic_plan set enable_seqscan = off set enable_bitmapscan = off set jit = off
    set lock_timeout = '5s'
as $$
declare
    least_size  constant integer := 20;
    sample_size constant integer := 2000;
    queue       text collate "C" := '';
    size        bigint;
begin
    delete from tailcar_backlog where measured_at < now() - interval '1 hour';
    loop
        select destination into queue from job where finished_at is null and destination > queue order by destination limit 1;
        exit when not found;
        -- A larger backlog takes longer to measure, so it is measured less often: a million jobs every 50 seconds.
        continue when (select measured_at + greatest(10, jobs / 20000) * interval '1 second' > now()
                         from tailcar_backlog
                        where destination = queue
                        order by measured_at desc
                        limit 1);

        select count(*) into size
          from (select from job where finished_at is null and destination = queue and enqueued_at <= now() limit most) as due;
        continue when size < least_size;

        with class as materialized (
            select * from tailcar_survey(queue, most)
        ), sample as materialized (
            select group_name
              from (select group_name
                      from job
                     where finished_at is null and destination = queue and enqueued_at <= now()
                       and exists (select from tailcar_turn where destination = queue)
                     limit most) as due
             where random() * size < sample_size
        )
        insert into tailcar_backlog (destination, jobs, job_type, type_share, group_name, group_share, survey)
        select queue, size, of_type.job_type, of_type.share, of_group.group_name, of_group.jobs / sampled.jobs,
               (select jsonb_agg(class) from class where size >= sample_size)
          from (select count(*)::double precision as jobs from sample) as sampled
          left join (select job_type, sum(jobs) / sum(sum(jobs)) over () as share from class group by 1 order by 2 desc, 1 limit 1)
                 as of_type on true
          left join (select group_name, count(*) as jobs from sample where group_name <> '' group by 1 order by 2 desc, 1 limit 1)
                 as of_group on true
            on conflict do nothing;
    end loop;
end
$$;
comment on function tailcar_measure_backlogs is
    'Counts and surveys the due jobs of each destination, up to most, unless that was just done.';
comment on column tailcar_backlog.job_type is 'The type with the most jobs, of which it had type_share, from 0 to 1.';
comment on column tailcar_backlog.group_name is 'The same for groups, estimated from a sample.';

alter table tailcar_worker
    add column state             text,
    add column health            text,
    add column full_destinations text[];
comment on column tailcar_worker.state is 'starting, running, stopping or in_trouble. Workers before 0.1.4 leave it null.';
comment on column tailcar_worker.health is 'What the worker''s health check says.';
comment on column tailcar_worker.full_destinations is 'The destinations for which the worker has lately had no free slot.';

create function tailcar_heartbeat(
    id uuid, host text, pid bigint, version text, service_version text, destinations jsonb, is_beside_stack boolean,
    lease interval, running integer, job_ids text[], suspect_id text, suspect_wait interval, uptime interval, has_stopped boolean,
    state text, health text, full_destinations text[])
returns text
language plpgsql set lock_timeout = '50ms'
as $$
begin
    insert into tailcar_worker (worker_id, host, pid, version, service_version, destinations, is_beside_stack, lease, running,
                                job_ids, suspect_id, suspect_until, started_at, seen_at, has_stopped, state, health,
                                full_destinations)
    values (id, host, pid, version, service_version, destinations, is_beside_stack, lease, running,
            job_ids, suspect_id, now() + suspect_wait, now() - uptime, now(), has_stopped, state, health, full_destinations)
        on conflict (worker_id) do update
       set (running, job_ids, suspect_id, suspect_until, seen_at, has_stopped, state, health, full_destinations)
               = (excluded.running, excluded.job_ids, excluded.suspect_id, excluded.suspect_until, excluded.seen_at,
                  excluded.has_stopped, excluded.state, excluded.health, excluded.full_destinations);
    -- The heartbeat has to stall whenever a claim does.
    perform tailcar_flush_commit();
    return 'written';
exception when lock_not_available then
    return 'locked';
end
$$;
comment on function tailcar_heartbeat(uuid, text, bigint, text, text, jsonb, boolean, interval, integer, text[], text, interval,
                                      interval, boolean, text, text, text[]) is
    'Writes a worker''s row, also if somebody has removed it. The outcome is written or locked.';

create or replace function tailcar_heartbeat(
    id uuid, host text, pid bigint, version text, service_version text, destinations jsonb, is_beside_stack boolean,
    lease interval, running integer, job_ids text[], suspect_id text, suspect_wait interval, uptime interval, has_stopped boolean)
returns text
language sql
return tailcar_heartbeat(id, host, pid, version, service_version, destinations, is_beside_stack, lease, running, job_ids,
                         suspect_id, suspect_wait, uptime, has_stopped, null, null, null);
comment on function tailcar_heartbeat(uuid, text, bigint, text, text, jsonb, boolean, interval, integer, text[], text, interval,
                                      interval, boolean) is
    'For a worker of 0.1.3, which reports no state.';

do $$
declare
    name text;
begin
    foreach name in array array[
        'tailcar_give_back', 'tailcar_crashes', 'tailcar_admission_due_at', 'tailcar_locked_by', 'tailcar_survey',
        'tailcar_measure_backlogs',
        'tailcar_heartbeat(uuid, text, bigint, text, text, jsonb, boolean, interval, integer, text[], text, interval, interval, '
        'boolean, text, text, text[])']
    loop
        execute format('alter function %s set search_path = pg_catalog, %I, pg_temp', name, current_schema());
    end loop;
end
$$;
