-- Cancels the parts of a parent that are unfinished or hold it, with their own parts, and returns their number. with_parent says that
-- the parent is cancelled too, so that restoring it restores them.
CREATE OR REPLACE FUNCTION tailcar_cancel_parts_of(parent text, with_parent boolean)
 RETURNS bigint
 LANGUAGE plpgsql
 SET plan_cache_mode TO 'force_generic_plan'
 SET enable_seqscan TO 'off'
 SET jit TO 'off'
AS $function$
declare
    moment    timestamptz;
    parts     text[];
    places    tid[];
    moved     text[];
    cancelled text[];
begin
    parts := array(select job_id
                     from job
                    where parent_id = parent collate "C"
                      and (select true from job_success where (created_at, job_id) = (job.created_at, job.job_id)) is null
                      and (select dismissed_at from job_death where job_id = job.job_id) is null
                    order by job_id
                      for no key update);

    -- Most parts are in the outbox and have no claim, so one statement moves them all. The claimed ones are locked in the same pass,
    -- to keep the order of the locks.
    places := array(select ctid from outbox where job_id = any(parts) order by job_id for update);
    moment := clock_timestamp();
    -- It is not the service that cancels a part, so a repeat of the part's key stays KNOWN.
    with ended as (
        delete from outbox
         where ctid = any(places) and claimed_by is null and job_type <> 'tailcar-event'
        returning job_id, tailcar_death_of(outbox, 'CANCELLED', null, false, with_parent, moment) as death
    ), recorded as (
        insert into job_death select (death).* from ended
    )
    select array(select job_id from ended) into moved;

    cancelled := array(select id
                         from (select unnest(parts) collate "C" except select unnest(moved) order by 1) as other (id)
                        cross join tailcar_cancel(id, by_service => false)
                        where outcome = 'CANCELLED');
    update job_death set is_cancelled_with_parent = true where with_parent and job_id = any(cancelled);
    return cardinality(moved) + cardinality(cancelled);
end
$function$;
