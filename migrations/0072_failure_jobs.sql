-- The transaction that records a job's death enqueues its failure job. A claim skips that job if the dead one has been redriven.
-- The claiming functions also learn here to keep large jobs out of batches.

alter table job add column death jsonb;
comment on column job.death is
    'Only for a failure job: the job_id, redrive_generation, reason and error of the job whose death has enqueued it.';
comment on column job.job_key is
    'The first 256 characters of the key that its id was made from, for people to search by. A failure job has a random id, '
    'and here "failure:" with the id of the dead job.';

create function tailcar_enqueue_failure_job() returns trigger
language plpgsql security definer set enable_seqscan = off
as $$
begin
    -- The id is random and no foreign key is set, so these inserts can meet neither a conflict nor a locked row.
    with failure_job as (
        insert into job (job_id, job_type, destination, max_attempts, payload, payload_bytes, trace_header, job_key, death)
        select tailcar_random_id(), failure.job_type, failure.destination, failure.max_attempts, new.payload, new.payload_bytes,
               new.trace_header, 'failure:' || new.job_id,
               jsonb_build_object('job_id', new.job_id, 'redrive_generation', new.redrive_generation,
                                  'reason', new.dead_reason, 'error', new.last_error)
          from tailcar_job_type as dead
          join tailcar_job_type as failure on failure.job_type = dead.failure_job_type
         where dead.job_type = new.job_type collate "C" and dead.failure_digest = dead.digest
        returning job_id, job_type, destination
    )
    insert into outbox_event (event_id, job_id, event_type, destination, redrive_generation, body, trace_header)
    select tailcar_event_id(job_type, job_id, 0), job_id, job_type, destination, 0, tailcar_message(1, job_type, job_id, 0),
           new.trace_header
      from failure_job;
    return null;
end
$$;
comment on function tailcar_enqueue_failure_job is
    'Enqueues the failure job of a job that has just died, if its type declares one. A trigger, so that it holds for every cause '
    'of death and for every release that records one.';
revoke execute on function tailcar_enqueue_failure_job from public;

-- A completion does not name dead_reason, so it does not even evaluate the condition. A cancelled job is dismissed at once.
create trigger job_died after update of dead_reason on job
    for each row when (old.dead_reason is null and new.dead_reason <> 'STALE' and new.dismissed_at is null)
    execute function tailcar_enqueue_failure_job();

create function tailcar_was_redriven(death jsonb) returns boolean
language plpgsql stable strict set enable_seqscan = off
as $$
begin
    return exists (select from job
                    where job_id = (tailcar_was_redriven.death ->> 'job_id') collate "C"
                      and redrive_generation > (tailcar_was_redriven.death ->> 'redrive_generation')::integer);
end
$$;
comment on function tailcar_was_redriven is
    'Whether the dead job of a failure job has been redriven since that death. It takes no lock, so a redrive can still follow.';

create or replace function tailcar_claim_new(queue text, job_ids text[], lease interval) returns setof job
language plpgsql set plan_cache_mode = force_generic_plan set enable_seqscan = off
as $$
begin
    return query
    update job
       set status        = 'CLAIMED',
           attempt_count = 1,
           claimed_by    = tailcar_claim_token(),
           lease_until   = now() + lease
     -- The lock keeps each row in its place. One that has moved since this statement began is left out.
     where ctid = any(array(
           select ctid
             from job
            where job_id = any(job_ids)
              and destination = queue
              and status = 'PENDING'
              and redrive_generation = 0
              and attempt_count = 0
              and blocked_count <= 1
              and max_attempts > 1
              and payload_bytes is null
              and death is null
              and next_attempt_at <= now()
              and (max_age is null or enqueued_at + max_age > now())
              and (dataset is null
                   or ((select generation
                          from collection_window
                         where (dataset, window_start) = (job.dataset, job.window_start)) > window_generation) is not true)
              and not exists (select from lane where destination = queue and paused_until > now())
              and case when group_name is not null and (select tailcar_may_bar(queue))
                       then not tailcar_park_if_barred(job_id, destination, group_name)
                       else true
                  end
              for no key update skip locked))
    returning *;
end
$$;

create or replace function tailcar_claim_jobs(queue text, job_ids text[], generations integer[], lease interval, alone boolean)
returns table (place bigint, job_id text, answer text, wait interval, claimed job)
language plpgsql set plan_cache_mode = force_generic_plan set enable_seqscan = off set lock_timeout = '5s'
as $$
#variable_conflict use_column
begin
    -- If a crash of the server undid the claim of a job's only attempt, the job would start again.
    if alone and current_setting('synchronous_commit') = 'off' then
        perform tailcar_flush_commit() from job where job_id = any(job_ids) and max_attempts = 1;
    end if;

    return query
    with asked as (
        select job_id, generation, place,
               row_number() over (partition by job_id, generation order by place) as turn
          from unnest(job_ids, generations) with ordinality as asked (job_id, generation, place)
    ), locked as (
        select job_id, job_type, status, redrive_generation, attempt_count, blocked_count, max_attempts,
               case when group_name is not null and status in ('PENDING', 'RETRY') and ready_at is null
                         and tailcar_park_if_barred(job_id, queue, group_name) then tailcar_parked()
                    else next_attempt_at
               end as next_attempt_at,
               lease_until, enqueued_at + max_age as expires_at,
               dataset, window_start, window_generation, payload_bytes, death
          from (select *
                  from job
                 where job_id = any(job_ids)
                   and destination = queue
                 order by job_id
                   for no key update skip locked) as job
    ), answered as (
        select asked.place, asked.job_id,
               case
                   when locked.job_id is null then
                       -- Safe without a lock: a job's destination never changes. A volatile call is made even if it is not read.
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
                   -- Before the checks that end a job, since those return its payload too, and copy it for a failure job.
                   when locked.payload_bytes is not null and not alone then 'suspect'
                   when collection_window.generation > locked.window_generation or tailcar_was_redriven(locked.death) then 'stale'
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
               claimed_by    = case when answer = 'won' then tailcar_claim_token() end,
               lease_until   = case when answer = 'won' then now() + lease end,
               finished_at   = case when answer <> 'won' then now() end,
               dead_reason   = case answer when 'stale' then 'STALE'
                                           when 'expired' then 'EXPIRED'
                                           when 'exhausted' then 'ATTEMPTS_EXHAUSTED'
                               end,
               -- Its process died without storing an error, so we write one.
               last_error    = case when answer = 'exhausted' and status = 'CLAIMED'
                                    then 'the last attempt never ended: its function was killed, ran out of time or of memory'
                                    when answer = 'stale' and death is not null then 'skipped, since the dead job was redriven'
                                    else last_error
                               end,
               keeps_workflow = keeps_workflow or redrive_generation > 0 and attempt_count + blocked_count + deferred_count = 0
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
$$;

create or replace function tailcar_claim(
    destination text, message text, lease interval, job_types text[] default null,
    out action text, out job_id text, out token uuid, out job_type text, out payload jsonb, out key text, out attempt integer,
    out max_attempts integer, out deferrals integer, out enqueued_at timestamptz)
language plpgsql security definer set enable_seqscan = off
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
        select * into won from job where job.job_id = asked.job_id;
    else
        select 'RUN', won.claimed_by, won.job_type, won.payload, won.job_key, won.attempt_count, won.max_attempts,
               won.deferred_count, won.enqueued_at
          into action, token, job_type, payload, key, attempt, max_attempts, deferrals, enqueued_at;
    end if;
    perform set_config('tailcar.job', pg_catalog.json_build_object(
        'job_type', won.job_type, 'group', nullif(won.group_name, ''), 'trace_header', won.trace_header,
        'dead_reason', won.dead_reason, 'last_error', won.last_error, 'death', won.death)::text, true);
end
$$;

-- Copying a thousand large payloads would outlast a statement's timeout, and so would every repetition. The two functions that end
-- many jobs without a claim therefore stop after 32 MiB, and leave the rest to their next call.
create or replace function tailcar_wake(queue text, name text, most integer, since timestamptz, moment timestamptz) returns integer
language plpgsql
as $$
declare
    bytes_max constant integer := 33554432;
    woken     integer;
begin
    -- Writing the row has tailcar_line_up say what the job is now.
    with written as (
        update job
           set (status, dead_reason, finished_at) = (
                   select case when is_expired then 'DEAD' else status end,
                          case when is_expired then 'EXPIRED' end,
                          case when is_expired then moment end
                     from (select enqueued_at + max_age <= moment) as age (is_expired))
         where ctid = any(array(
               select ctid
                 from (select locked.ctid, sum(bytes) over (rows between unbounded preceding and 1 preceding) as bytes_before
                         from ((select job_id
                                  from tailcar_turn
                                 where name is null and destination = queue and wake_at between since and moment
                                 order by wake_at, place)
                               union all
                               (select job_id
                                  from tailcar_turn
                                 where destination = queue and group_name = name
                                   and case when state <> 'waiting' then wake_at end between since and moment
                                 order by case when state <> 'waiting' then wake_at end)) as turn
                        cross join lateral (select ctid, case when enqueued_at + max_age <= moment then payload_bytes end as bytes
                                              from job
                                             where job_id = turn.job_id and ready_at is not null
                                               for no key update skip locked) as locked
                        limit most) as due
                where coalesce(bytes_before, 0) < bytes_max))
        returning case when status = 'DEAD' then payload_bytes end as bytes
    )
    select case when sum(bytes) >= bytes_max then most else count(*) end into woken from written;
    return woken;
end
$$;
comment on function tailcar_wake is
    'Lines up parked jobs whose time has come, and ends those that have expired. With a name, only the due jobs of that group. It '
    'returns how many, or most if it has stopped early because failure jobs may have had to copy 32 MiB of large payloads.';

create or replace function tailcar_bury(event_ids text[], rounds integer[], reasons text[], errors text[], job_reason text)
returns table (dead bigint, deferred bigint, jobs bigint)
language plpgsql security definer set enable_seqscan = off
as $$
declare
    refused record;
    event   outbox_event;
    its_job job;
    bytes   bigint := 0;
begin
    select 0, 0, 0 into dead, deferred, jobs;
    -- Jobs are locked before events, as everywhere.
    perform from job
      where job_id = any(array(select job_id from outbox_event where event_id = any(event_ids)))
      order by job_id
        for update;

    for refused in select * from unnest(event_ids, rounds, reasons, errors) as u (id, round, reason, error) loop
        select * into event from outbox_event where event_id = refused.id for no key update;
        continue when (event.status, event.send_round) is distinct from ('NEW', refused.round);

        -- An integration event has no job. It gets one, so that people find, redrive and dismiss it like any other.
        if event.job_id is null then
            event.job_id := event.event_id;
            insert into job (job_id, job_type, destination, max_attempts, payload)
            values (event.job_id, event.event_type, event.destination, 1, '{}');
        end if;
        select * into its_job from job where job_id = event.job_id and redrive_generation = event.redrive_generation;

        if its_job.lease_until > now() then
            update outbox_event set next_attempt_at = its_job.lease_until, last_error = refused.error where event_id = refused.id;
            deferred := deferred + 1;
            continue;
        end if;

        update outbox_event
           set status = 'DEAD', dead_reason = refused.reason, last_error = refused.error, job_id = event.job_id
         where event_id = refused.id;
        dead := dead + 1;

        if its_job.status not in ('SUCCEEDED', 'DEAD') then
            update job
               set status = 'DEAD',
                   dead_reason = job_reason,
                   last_error = refused.reason || ': ' || refused.error,
                   claimed_by = null,
                   lease_until = null,
                   finished_at = now()
             where job_id = event.job_id;
            jobs := jobs + 1;
            -- A failure job may have copied the payload. The events that are left stay NEW, and are found again.
            bytes := bytes + coalesce(its_job.payload_bytes, 0);
            exit when bytes >= 33554432;
        end if;
    end loop;
    return next;
end
$$;

-- The copy of a failure job is about the same death.
create or replace function tailcar_copy_job(
    id text, payload jsonb, preview bigint, who text, why text, out action_id bigint, out result jsonb, out facts jsonb)
language plpgsql security definer set enable_seqscan = off set jit = off set lock_timeout = '5s'
as $$
#variable_conflict use_variable
declare
    error    constant text := tailcar_job_error('any', coalesce(payload, '{}'), null, null, null);
    digest   text;
    seen     jsonb;
    original job;
    version  jsonb;
    rule     tailcar_limit;
    outcome  text;
    key      text;
    copy_id  text;
begin
    if error is not null then
        raise invalid_parameter_value using message = error;
    end if;
    digest := encode(sha256(convert_to(payload::text, 'UTF8')), 'hex');
    if preview is not null then
        -- The lock makes a second confirmation wait for the first.
        select selection into seen
          from operator_action as earlier
         where earlier.action_id = preview and action = 'COPY' and dry_run
           for no key update;
        if not found then
            raise invalid_parameter_value using message = format('%s is no preview of this action', preview);
        elsif digest is distinct from seen ->> 'payload_sha256' then
            raise invalid_parameter_value using message = format('the payload is not that of preview %s', preview);
        end if;
        id := seen #>> '{job_ids, 0}';
        select earlier.result #>> '{created, 0}' into copy_id
          from operator_action as earlier
         where earlier.result @> jsonb_build_object('copied', jsonb_build_array(id)) and selection -> 'preview' = to_jsonb(preview);
    end if;

    select * into original from job where job_id = id collate "C";
    select * into rule from tailcar_limit where destination = original.destination and original.group_name <> '';
    version := tailcar_job_version(original.created_at, original.redrive_generation);
    outcome := case
        when copy_id is not null then 'already_copied'
        when original.job_id is null then 'missing'
        when version <> seen -> 'version' then 'changed'
        when original.job_type in ('tailcar-event', 'tailcar-smoke') then 'not_copyable'
        when exists (select from collection_window
                      where (dataset, window_start) = (original.dataset, original.window_start)
                        and generation > original.window_generation) then 'stale'
        else 'copied'
    end;

    if outcome = 'copied' and preview is not null then
        -- Every release reads a tick from a key of this form. Its number is that of the schedule, and no type has a million.
        key := coalesce(substring(original.job_key from '^(cron:[0-9-]{10}T[0-9:]{8}Z)(?:#[0-9]+)?$') || '#' || (1000000 + preview),
                        concat_ws(':', left(original.job_key, 230), 'copy-' || preview));
        copy_id := tailcar_id_of_key(original.job_type, key);
        if tailcar_write_rows(
               copy_id, original.job_type, original.destination, coalesce(payload, original.payload), original.max_attempts,
               original.max_age, key, null,
               coalesce((select ordering_key
                           from outbox_event
                          where event_id = tailcar_event_id(original.job_type, original.job_id, original.redrive_generation)),
                        original.kept_ordering_key),
               null, nullif(original.group_name, '')) <> 'CREATED'
        then
            raise invalid_parameter_value using message = format('a job has the key %s already; preview the copy again', key);
        end if;
        update job
           set (artifact_key, artifact_offset, artifact_length)
                 = (original.artifact_key, original.artifact_offset, original.artifact_length),
               (dataset, window_start, window_generation) = (original.dataset, original.window_start, original.window_generation),
               death = original.death
         where job_id = copy_id collate "C" and num_nonnulls(original.artifact_key, original.dataset, original.death) > 0;
        -- Where only the latest job runs, old work must not replace new work, such as a real tick. So the copy gets a place
        -- before every event's sequence, which tailcar_line_up keeps.
        if rule.quiet is not null then
            insert into tailcar_turn (job_id, destination, group_name, job_type, place, state, enqueued_at)
            values (copy_id, original.destination, original.group_name, original.job_type, preview - (1::bigint << 62), 'waiting',
                    now());
        end if;
    end if;

    result := jsonb_build_object(outcome, jsonb_build_array(id));
    if key is not null then
        result := result || jsonb_build_object('created', jsonb_build_array(copy_id));
    end if;
    facts := jsonb_strip_nulls(jsonb_build_object(
        'copy_id', copy_id,
        'key', key,
        'state', tailcar_state(original.status, original.enqueued_at, original.dead_reason, original.dismissed_at),
        'awaits_operator', original.dead_reason <> 'STALE' and original.dismissed_at is null,
        'is_in_order', rule.in_order,
        'is_latest_only', rule.quiet is not null));
    insert into operator_action as recorded (action, who, why, selection, dry_run, result)
    values ('COPY', who, why,
            case when preview is null then jsonb_build_object('job_ids', array[id], 'version', version, 'payload_sha256', digest)
                 else jsonb_build_object('preview', preview)
            end,
            preview is null, result)
    returning recorded.action_id into action_id;
end
$$;

do $$
declare
    name text;
begin
    foreach name in array array['tailcar_enqueue_failure_job', 'tailcar_was_redriven', 'tailcar_claim_new',
                                'tailcar_claim_jobs', 'tailcar_claim', 'tailcar_bury', 'tailcar_copy_job']
    loop
        execute format('alter function %I set search_path = pg_catalog, %I, pg_temp', name, current_schema());
    end loop;
end
$$;
