-- Ends many claims of a worker without waiting for any job's row lock, and returns a row for each, in order. Each
-- ending is one that tailcar_give_back accepts, or pause_group (see tailcar_pause_group), complete or confirm. The
-- ending confirm changes nothing: it only asks whether the handler has completed the job in its own transaction.
--
-- Each outcome is one that tailcar_give_back returns, or `done` if the job has succeeded, or `locked` if another
-- transaction has locked the job, which is then left unchanged.
CREATE OR REPLACE FUNCTION tailcar_end_claims(
    job_ids text[],
    holders uuid[],
    attempts integer[],
    generations integer[],
    endings text[],
    delays interval[],
    errors text[],
    reasons text[]
)
 RETURNS TABLE(outcome text, due timestamp with time zone)
 LANGUAGE plpgsql
 SET plan_cache_mode TO 'force_generic_plan'
 SET enable_seqscan TO 'off'
 SET lock_timeout TO '1s'
 SET search_path TO 'pg_catalog', 'tailcar_outbox', 'pg_temp'
AS $function$
declare
    held record;
begin
    for held in select *
                  from unnest(job_ids, holders, attempts, generations, endings, delays, errors, reasons)
                    as asked (id, holder, attempt, generation, ending, delay, error, reason)
    loop
        due := null;
        perform from job
          where job_id = held.id collate "C" and claimed_by = held.holder and held.ending <> 'confirm'
            for no key update skip locked;
        if not found then
            select case when status = 'SUCCEEDED' then 'done'
                        when claimed_by = held.holder and held.ending <> 'confirm' then 'locked'
                   end
              into outcome
              from job
             where job_id = held.id collate "C" and attempt_count = held.attempt and redrive_generation = held.generation;
        elsif held.ending = 'complete' then
            select 'done' into outcome
              from unnest(tailcar_complete(array[held.id], array[held.holder], array[held.attempt], array[held.generation], null));
        elsif held.ending = 'pause_group' then
            select * into outcome, due
              from tailcar_pause_group(held.id, held.holder, held.attempt, held.generation, held.delay, held.error);
        else
            select * into outcome, due
              from tailcar_give_back(held.id, held.holder, held.attempt, held.generation, held.ending, held.delay, held.error,
                                     held.reason);
        end if;
        outcome := coalesce(outcome, 'lost');
        return next;
    end loop;
end
$function$;
