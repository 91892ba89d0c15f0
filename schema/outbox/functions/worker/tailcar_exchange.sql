-- Does a worker's routine work in one round trip:
--
-- 1. It completes the jobs in job_ids, whose handlers have written no rows.
-- 2. It marks each event in event_ids as PUBLISHED. An event with an entry in `waits` stays NEW instead, and is due
--    again after that wait.
-- 3. It takes up to `most` due events that come after the cursor (after_time, after_sequence). It makes them due again
--    only after `lease`, which hides them from other workers.
--
-- The first row has the outcomes of the completions and the next cursor. Each further row has an event. If may_claim is
-- true and tailcar_claim_new could claim the event's job, the row has that job in place of the event's body.
CREATE OR REPLACE FUNCTION tailcar_exchange(
    queue text,
    job_ids text[],
    holders uuid[],
    attempts integer[],
    generations integer[],
    event_ids text[],
    rounds integer[],
    waits interval[],
    most integer,
    lease interval,
    may_claim boolean,
    after_time timestamp with time zone,
    after_sequence bigint
)
 RETURNS TABLE(
    completions text[],
    last_time timestamp with time zone,
    last_sequence bigint,
    event_id text,
    send_round integer,
    body text,
    claimed job
)
 LANGUAGE plpgsql
 SET plan_cache_mode TO 'force_generic_plan'
 SET enable_seqscan TO 'off'
 SET enable_bitmapscan TO 'off'
 SET jit TO 'off'
 SET lock_timeout TO '5s'
 SET search_path TO 'pg_catalog', 'tailcar_outbox', 'pg_temp'
AS $function$
#variable_conflict use_column
declare
    places tid[];
    asked  text[];
begin
    if job_ids <> '{}' then
        completions := tailcar_complete_unlocked(queue, job_ids, holders, attempts, generations);
    end if;

    -- event_ids begins with the events of job_ids, in the same order, so unnest pairs each with its completion. An event is
    -- skipped if it is locked or its job could not be completed. It stays NEW, and is received again after its lease.
    if event_ids <> '{}' then
        update outbox_event
           set status       = 'PUBLISHED',
               published_at = now()
         where ctid = any(array(
               select (select ctid
                         from outbox_event
                        where event_id = id and send_round = round and published_at is null and dead_reason is null
                          for no key update skip locked)
                 from unnest(event_ids, rounds, waits, completions) as settled (id, round, wait, completion)
                where wait is null and coalesce(completion, 'done') = 'done'));
    end if;
    if array_remove(waits, null) <> '{}' then
        perform tailcar_hide(array_agg(id), array_agg(round), array_agg(wait))
           from unnest(event_ids, rounds, waits) as settled (id, round, wait)
          where wait is not null and (select true from outbox_event where event_id = id for no key update skip locked);
    end if;

    select array_agg(ctid), array_agg(job_id) filter (where may_claim and redrive_generation = 0),
           max(next_attempt_at), (array_agg(sequence))[count(*)]
      into places, asked, last_time, last_sequence
      from (select ctid, job_id, redrive_generation, next_attempt_at, sequence
              from outbox_event
             where destination = queue
               and status = 'NEW'
               and next_attempt_at <= now()
               and (next_attempt_at, sequence) > (coalesce(after_time, '-infinity'), after_sequence)
               -- Only a relay can send an integration event.
               and event_type <> 'tailcar-event'
               and not exists (select from lane where destination = queue and paused_until > now())
             order by next_attempt_at, sequence
             limit most
               for no key update skip locked) as due;
    return next;

    if places is not null then
        return query
        with received as (
            update outbox_event
               set send_round      = send_round + 1,
                   next_attempt_at = now() + lease,
                   last_error      = null
             where ctid = any(places)
            returning event_id, send_round, body, job_id, redrive_generation
        )
        select null::text[], null::timestamptz, null::bigint, event_id, send_round, case when won.job_id is null then body end, won
          from received
          -- A left join would give the same rows, since every claimed job has a received event. The full join is for speed:
          -- PostgreSQL never runs one as a nested loop, however few rows it expects.
          full join tailcar_claim_new(queue, asked, lease) as won using (job_id, redrive_generation);
    end if;
end
$function$;
