-- Claims the first due job that has the given `needs` (see tailcar_worker_needs), for a worker that has got what such jobs need.
-- It searches from a position up to the time of the worker's cursor. A few more such jobs follow in the result, each with the
-- answer `needs`, so that the worker knows whether to go on.
CREATE OR REPLACE FUNCTION tailcar_claim_first(
    queue text,
    needs text,
    lease interval,
    offer jsonb,
    after_time timestamp with time zone,
    after_sequence bigint,
    until_time timestamp with time zone
)
 RETURNS SETOF tailcar_answer
 LANGUAGE plpgsql
 SECURITY DEFINER
 SET plan_cache_mode TO 'force_generic_plan'
 SET enable_seqscan TO 'off'
 SET enable_bitmapscan TO 'off'
 SET enable_sort TO 'off'
 SET jit TO 'off'
 SET lock_timeout TO '5s'
 SET search_path TO 'pg_catalog', 'tailcar_outbox', 'pg_temp'
AS $function$
declare
    grace     constant interval := make_interval(secs => (offer ->> 'grace')::double precision);
    due       record;
    following tailcar_answer;
    has_taken boolean := false;
    listed    integer := 0;
begin
    for due in select ctid as place, job_id, job_type, redrive_generation, send_at, sequence, xmax <> 0 and xmax <> xmin as was_locked
                 from outbox
                where destination = queue collate "C"
                  and send_at <= least(until_time, now())
                  and (send_at, sequence) > (after_time, after_sequence)
                  and (lease_until > now() - grace) is not true
                  and tailcar_worker_needs(outbox, offer) = needs
                  and not exists (select from lane where destination = queue collate "C" and paused_until > now())
                order by send_at, sequence
    loop
        if has_taken then
            select 'needs', needs, due.job_id, due.job_type, due.redrive_generation, due.send_at, due.sequence
              into following.answer, following.needs, following.job_id, following.job_type, following.redrive_generation,
                   following.send_at, following.sequence;
            return next following;
            listed := listed + 1;
            exit when listed = 4;
        elsif exists (select from outbox where ctid = due.place for no key update skip locked) then
            return next tailcar_claim_offered(queue, due.job_id, due.redrive_generation, lease, offer, true, due.was_locked);
            has_taken := true;
        end if;
    end loop;
end
$function$;
