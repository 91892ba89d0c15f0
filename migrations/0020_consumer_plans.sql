-- The two statements that nearly every job passes, each with one plan for all batches.
--
-- PostgreSQL plans a statement anew for each small batch, which costs more than running it. As in 0009, a function
-- carries the settings that make a session keep one plan, and that make this plan use the primary key even if the
-- table was empty then.

create function tailcar_claim_new(queue text, job_ids text[], lease interval) returns setof job
    language plpgsql volatile
    set plan_cache_mode = force_generic_plan
    set enable_seqscan = off
as $$
begin
    return query
    update job
       set status        = 'CLAIMED',
           attempt_count = 1,
           claimed_by    = gen_random_uuid(),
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
              and next_attempt_at <= now()
              and (max_age is null or enqueued_at + max_age > now())
              and (dataset is null
                   or ((select generation
                          from collection_window
                         where (dataset, window_start) = (job.dataset, job.window_start)) > window_generation) is not true)
              and not exists (select from lane where destination = queue and paused_until > now())
              for no key update skip locked))
    returning *;
end
$$;
comment on function tailcar_claim_new is
    'Claims those of the jobs that have never run and that nothing holds back. shared/tailcar/src/consumer/claim.sql judges all others.';

create function tailcar_complete(job_ids text[], holders uuid[], attempts integer[], generations integer[]) returns uuid[]
    language plpgsql volatile
    set plan_cache_mode = force_generic_plan
    set enable_seqscan = off
as $$
declare
    done uuid[];
begin
    with recovered as (
        update lane
           set pause_count  = (paused_until > now())::integer,
               paused_until = case when paused_until > now() then paused_until end
         where destination = (select destination from job where job_id = job_ids[1])
           and (paused_until <= now() or pause_count > 1)
    ), completed as (
        update job
           set status      = 'SUCCEEDED',
               claimed_by  = null,
               lease_until = null,
               finished_at = clock_timestamp()
          from unnest(job_ids, holders, attempts, generations) as held (id, holder, attempt, generation)
         where job_id = any(array[held.id])
           and claimed_by = held.holder
           and status = 'CLAIMED'
           and attempt_count = held.attempt
           and redrive_generation = held.generation
        returning held.holder
    )
    select array(table completed) into done;
    return done;
end
$$;
comment on function tailcar_complete is
    'Makes jobs SUCCEEDED that these claims still hold, and returns their holders. The next pause of their destination is short again.';

do $$
begin
    execute format('alter function tailcar_claim_new set search_path = pg_catalog, %I, pg_temp', current_schema());
    execute format('alter function tailcar_complete set search_path = pg_catalog, %I, pg_temp', current_schema());
end
$$;
