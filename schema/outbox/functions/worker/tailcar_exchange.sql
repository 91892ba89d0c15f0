-- Does a worker's routine work in one round trip, without waiting for any row:
--
-- 1. It completes the jobs in job_ids, whose handlers have written no rows. A claim that has not completed its job gets a row with
--    the answer `held` or `lost`.
-- 2. It hides each job in hidden_ids from workers for its entry in `waits`, unless the job is running, or its send_round has changed.
-- 3. It takes up to `most` due jobs that come after the cursor (after_time, after_sequence). If may_claim is true, it claims those
--    that tailcar_claim_rows can, which get the answer `won`. The others get `taken`, and are hidden for `lease`.
--
-- A taken row keeps its place in the index. So taking it changes no index, and after a crash it is ahead of any backlog.
CREATE OR REPLACE FUNCTION tailcar_exchange(
    queue text,
    job_ids text[],
    holders uuid[],
    hidden_ids text[],
    rounds integer[],
    waits interval[],
    most integer,
    lease interval,
    may_claim boolean,
    after_time timestamp with time zone,
    after_sequence bigint
)
 RETURNS SETOF tailcar_answer
 LANGUAGE plpgsql
 SECURITY DEFINER
 SET plan_cache_mode TO 'force_generic_plan'
 SET enable_seqscan TO 'off'
 SET enable_bitmapscan TO 'off'
 SET jit TO 'off'
 SET lock_timeout TO '5s'
 SET search_path TO 'pg_catalog', 'tailcar_outbox', 'pg_temp'
AS $function$
declare
    failed   tailcar_answer;
    places   tid[];
    unlocked tid[];
    claimed  integer := 0;
begin
    if job_ids <> '{}' then
        for failed.claimed_by, failed.answer in select * from tailcar_complete_unlocked(job_ids, holders) loop
            return next failed;
        end loop;
    end if;

    if hidden_ids <> '{}' then
        update outbox
           set hidden_until = now() + asked.wait,
               -- A job that waits leaves the front of the index, unless it waits to be taken over.
               send_at      = case when status = 'CLAIMED' then send_at else now() + asked.wait end
          from unnest(hidden_ids, rounds, waits) as asked (id, round, wait)
         where job_id = any(array[asked.id])
           and (select true
                  from outbox
                 where job_id = asked.id and send_round = asked.round and sent_at is null and (lease_until > now()) is not true
                   for no key update skip locked);
    end if;
    if most = 0 then
        return;
    end if;

    select array_agg(ctid), array_agg(ctid) filter (where was_locked)
      into places, unlocked
      from (select ctid, lease_until is not null and xmax <> 0 and xmax <> xmin as was_locked
              from outbox
             where destination = queue
               and send_at <= now()
               and (send_at, sequence) > (coalesce(after_time, '-infinity'), after_sequence)
               and (greatest(hidden_until, lease_until) > now()) is not true
               and not exists (select from lane where destination = queue and paused_until > now())
             order by send_at, sequence
             limit most
               for no key update skip locked) as due;
    if places is null then
        return;
    elsif may_claim then
        return query select * from tailcar_claim_rows(queue, places, lease, true);
        get diagnostics claimed = row_count;
    end if;

    if claimed < cardinality(places) then
        return query
        with taken as (
            update outbox
               set hidden_until = now() + lease,
                   is_taken     = true,
                   send_round   = send_round + 1,
                   send_error   = null,
                   -- A lock may have kept the job's worker from renewing the lease, so the wait before a takeover starts again.
                   lease_until  = case when ctid = any(unlocked) then now() else lease_until end
             -- A row that was claimed above has a new address.
             where ctid = any(places)
            returning *
        )
        select answer.* from taken, tailcar_answer_of('taken', row(taken.*)::outbox) as answer;
    end if;
end
$function$;
