-- Completes jobs whose handlers have written no rows. Unlike tailcar_complete, it skips a locked job instead of waiting. It
-- returns one word for each claim: 'done' if the job has succeeded, 'locked' if the job was skipped and the claim still holds it,
-- or 'lost' if the claim no longer holds it.
CREATE OR REPLACE FUNCTION tailcar_complete_unlocked(queue text, job_ids text[], holders uuid[], attempts integer[], generations integer[])
 RETURNS text[]
 LANGUAGE plpgsql
 SET plan_cache_mode TO 'force_generic_plan'
 SET enable_seqscan TO 'off'
 SET enable_bitmapscan TO 'off'
 SET search_path TO 'pg_catalog', 'tailcar_outbox', 'pg_temp'
AS $function$
declare
    completed integer;
begin
    update job
       set status      = 'SUCCEEDED',
           claimed_by  = null,
           lease_until = null,
           finished_at = clock_timestamp(),
           ran_ms      = tailcar_claim_age_ms(claimed_by)
     -- The subquery locks the rows, so their physical addresses (ctid) stay valid for the update. A job that another transaction
     -- has changed since this statement began has a new address, and is skipped.
     where ctid = any(array(
           select (select ctid
                     from job
                    where job_id = id
                      and claimed_by = holder
                      and status = 'CLAIMED'
                      and attempt_count = attempt
                      and redrive_generation = generation
                      for no key update skip locked)
             from unnest(job_ids, holders, attempts, generations) as held (id, holder, attempt, generation)));
    get diagnostics completed = row_count;

    -- A success resets lane.pause_count, which makes a destination's repeated pauses longer (see tailcar_pause). The `exists`
    -- checks first whether there is anything to reset, since a select is cheaper to start than an update.
    if completed > 0 and exists (select from lane where destination = queue and (paused_until <= now() or pause_count > 1)) then
        update lane
           set pause_count  = (paused_until > now())::integer,
               paused_until = case when paused_until > now() then paused_until end
         where destination = (select destination
                                from lane
                               where destination = queue and (paused_until <= now() or pause_count > 1)
                                 for no key update skip locked);
    end if;

    if completed = cardinality(job_ids) then
        return array_fill('done'::text, array[completed]);
    end if;
    return array(
        select coalesce((select case when claimed_by = holder then 'locked' when status = 'SUCCEEDED' then 'done' end
                           from job
                          where job_id = id and attempt_count = attempt and redrive_generation = generation), 'lost')
          from unnest(job_ids, holders, attempts, generations) as held (id, holder, attempt, generation));
end
$function$;
