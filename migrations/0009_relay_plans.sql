-- The relay's writes find each row by its primary key, whatever the statistics say.
--
-- An outbox is mostly analysed while no event is NEW, and a session keeps plans that it made while the table was tiny.
-- Either makes the planner compare each event of a burst with each id of a batch. Only a function can carry a planner
-- setting through a transaction pooler, so these statements are functions. Two more things leave them a single plan:
-- `= any(array[…])` allows no hash or merge join, and not naming `status` allows no index of NEW events.

create function tailcar_mark_published(event_ids text[], rounds integer[], out marked bigint)
    language plpgsql volatile
    set enable_seqscan = off
as $$
begin
    update outbox_event
       set status = 'PUBLISHED',
           published_at = now()
      from unnest(event_ids, rounds) as sent (id, round)
     where event_id = any(array[sent.id])
       and send_round = sent.round
       and published_at is null
       and dead_reason is null;
    get diagnostics marked = row_count;
end
$$;
comment on function tailcar_mark_published(text[], integer[]) is 'Makes events PUBLISHED that are still NEW in these rounds.';

create function tailcar_postpone(event_ids text[], rounds integer[], delays interval[], errors text[], out postponed bigint)
    language plpgsql volatile
    set enable_seqscan = off
as $$
begin
    update outbox_event
       set attempt_count = attempt_count + 1,
           next_attempt_at = now() + failed.delay,
           last_error = failed.error
      from unnest(event_ids, rounds, delays, errors) as failed (id, round, delay, error)
     where event_id = any(array[failed.id])
       and send_round = failed.round
       and published_at is null
       and dead_reason is null;
    get diagnostics postponed = row_count;
end
$$;
comment on function tailcar_postpone(text[], integer[], interval[], text[]) is
    'Counts a failed attempt for events that are still NEW in these rounds, and delays them.';

create or replace function tailcar_bury(event_ids text[], rounds integer[], reasons text[], errors text[], job_reason text)
    returns table (dead bigint, deferred bigint, jobs bigint)
    language plpgsql volatile security definer
    set enable_seqscan = off
as $$
declare
    refused record;
    event   outbox_event;
    its_job job;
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
        end if;
    end loop;
    return next;
end
$$;
do $$
begin
    execute format('alter function tailcar_bury(text[], integer[], text[], text[], text) set search_path = pg_catalog, %I, pg_temp',
                   current_schema());
end
$$;
