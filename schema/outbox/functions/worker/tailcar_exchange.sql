-- Does a worker's routine work in one round trip, without waiting for any row:
--
-- 1. It completes the jobs in job_ids, whose handlers have written no rows. A claim that has not completed its job gets a row with
--    the answer `held` or `lost`.
-- 2. It locks up to `most` due jobs that come after the cursor (after_time, after_sequence), and returns the answer of
--    tailcar_claim_offered for each, with its position. tailcar_claim_rows is the short cut for new jobs.
--
-- The field `skipped` of `offer` lists values of tailcar_worker_needs for which the worker is waiting already. It passes over such
-- jobs. If it then reaches the end, a row with the answer `end` says where, so that the next call need not read them again.
--
-- A claimed row keeps its place in the index. So claiming it changes no index, and after a crash it is ahead of any backlog.
CREATE OR REPLACE FUNCTION tailcar_exchange(
    queue text,
    job_ids text[],
    holders uuid[],
    most integer,
    lease interval,
    offer jsonb,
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
    grace    constant interval := make_interval(secs => coalesce((offer ->> 'grace')::double precision, 0));
    skipped  constant jsonb := nullif(offer -> 'skipped', '[]');
    solo     constant jsonb := offer -> 'solo_types';
    failed   tailcar_answer;
    marker   tailcar_answer;
    places   tid[];
    plain    tid[];
    unlocked tid[];
    claimed  integer := 0;
begin
    if job_ids <> '{}' then
        for failed.claimed_by, failed.answer in select * from tailcar_complete_unlocked(job_ids, holders) loop
            return next failed;
        end loop;
    end if;
    if most = 0 then
        return;
    end if;

    select array_agg(ctid), array_agg(ctid) filter (where (solo ? job_type) is not true), array_agg(ctid) filter (where was_locked)
      into places, plain, unlocked
      from (select ctid, job_type, lease_until is not null and xmax <> 0 and xmax <> xmin as was_locked
              from outbox
             where destination = queue
               and send_at <= now()
               and (send_at, sequence) > (coalesce(after_time, '-infinity'), after_sequence)
               and (lease_until > now() - grace) is not true
               and (skipped is null or not skipped ? tailcar_worker_needs(outbox, offer))
               and not exists (select from lane where destination = queue and paused_until > now())
             order by send_at, sequence
             limit most
               for no key update skip locked) as due;
    if plain is not null then
        return query select * from tailcar_claim_rows(queue, plain, lease, true);
        get diagnostics claimed = row_count;
    end if;
    if claimed < cardinality(places) then
        return query
        -- A row that was claimed above has a new address.
        with others as materialized (
            select job_id, redrive_generation, (ctid = any(unlocked)) is true as was_locked
              from outbox
             where ctid = any(places)
             order by send_at, sequence
        )
        select answer.* from others, tailcar_claim_offered(queue, job_id, redrive_generation, lease, offer, true, was_locked) as answer;
    end if;
    if skipped is not null and coalesce(cardinality(places), 0) < most then
        select 'end', now(), 0 into marker.answer, marker.send_at, marker.sequence;
        return next marker;
    end if;
end
$function$;
