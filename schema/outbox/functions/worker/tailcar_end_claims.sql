-- Ends many claims of a worker without waiting for any job's row lock, and returns a row for each, in order. Each kind is one that
-- tailcar_end_attempt accepts, with the arguments that follow, or complete or confirm. The kind confirm changes nothing: it only
-- asks whether the handler has completed the job in its own transaction. `outputs` is for complete: see tailcar_complete_with.
--
-- Each outcome is one that tailcar_end_attempt returns, or `done` if the job has succeeded, or `locked` if another
-- transaction has locked the job, which is then left unchanged.
CREATE OR REPLACE FUNCTION tailcar_end_claims(
    job_ids text[],
    holders uuid[],
    kinds text[],
    errors text[],
    waits interval[],
    reasons text[],
    starts boolean[],
    declared_attempts integer[],
    declared_bases interval[],
    declared_caps interval[],
    outputs jsonb[] DEFAULT NULL::jsonb[]
)
 RETURNS TABLE(outcome text, due timestamp with time zone)
 LANGUAGE plpgsql
 SECURITY DEFINER
 SET plan_cache_mode TO 'force_generic_plan'
 SET enable_seqscan TO 'off'
 SET lock_timeout TO '1s'
 SET search_path TO 'pg_catalog', 'tailcar_outbox', 'pg_temp'
AS $function$
declare
    held record;
begin
    for held in select *
                  from unnest(job_ids, holders, kinds, errors, waits, reasons, starts, declared_attempts, declared_bases, declared_caps,
                              outputs)
                    as asked (id, holder, kind, error, wait, reason, has_started, max_attempts, base, cap, output)
    loop
        due := null;
        perform from outbox
          where job_id = held.id collate "C" and claimed_by = held.holder and held.kind <> 'confirm'
            for update skip locked;
        if not found then
            outcome := tailcar_standing(held.id, held.holder);
            if outcome = 'held' then
                outcome := case held.kind when 'confirm' then 'lost' else 'locked' end;
            end if;
        elsif held.kind = 'complete' then
            perform tailcar_complete_with(held.id, held.holder, null, held.output);
            outcome := 'done';
        else
            select * into outcome, due
              from tailcar_end_attempt(held.id, held.holder, held.kind, held.error, held.wait, held.reason, held.has_started,
                                       held.max_attempts, held.base, held.cap);
        end if;
        return next;
    end loop;
end
$function$;
