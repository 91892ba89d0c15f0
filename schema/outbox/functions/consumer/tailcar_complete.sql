-- Marks as SUCCEEDED the jobs that the given claims still hold, and returns the tokens of those claims. `holders` has
-- each claim's token, and runs_ms how many milliseconds each job ran. Where that is null, the time since the claim is used.
--
-- It also resets lane.pause_count. That count doubles a destination's pause each time its handlers answer busy (see
-- tailcar_pause), and a success shows that the next pause can be a short one again.
CREATE OR REPLACE FUNCTION tailcar_complete(job_ids text[], holders uuid[], attempts integer[], generations integer[], runs_ms bigint[])
 RETURNS uuid[]
 LANGUAGE plpgsql
 SET plan_cache_mode TO 'force_generic_plan'
 SET enable_seqscan TO 'off'
 SET search_path TO 'pg_catalog', 'tailcar_outbox', 'pg_temp'
AS $function$
declare
    done      uuid[];
    recovered text;
begin
    with completed as (
        update job
           set status      = 'SUCCEEDED',
               claimed_by  = null,
               lease_until = null,
               finished_at = clock_timestamp(),
               ran_ms      = coalesce(held.run_ms, tailcar_claim_age_ms(claimed_by))
          from unnest(job_ids, holders, attempts, generations, runs_ms) as held (id, holder, attempt, generation, run_ms)
         where job_id = any(array[held.id])
           and claimed_by = held.holder
           and status = 'CLAIMED'
           and attempt_count = held.attempt
           and redrive_generation = held.generation
        returning held.holder
    )
    select array(table completed),
           (select destination
              from lane
             where destination = (select destination from job where job_id = job_ids[1])
               and (paused_until <= now() or pause_count > 1))
      into done, recovered;

    -- Resetting the count of pauses must not delay or fail the completion. So if the lane is locked, or has changed since the
    -- transaction's snapshot, the reset is left to a later job.
    if recovered is not null then
        begin
            update lane
               set pause_count  = (paused_until > now())::integer,
                   paused_until = case when paused_until > now() then paused_until end
             where destination = (select destination
                                    from lane
                                   where destination = recovered and (paused_until <= now() or pause_count > 1)
                                     for no key update skip locked);
        exception when serialization_failure then
            null;
        end;
    end if;
    return done;
end
$function$;
