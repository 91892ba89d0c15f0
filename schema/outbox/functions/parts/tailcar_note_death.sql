-- This trigger keeps a parent's counts in step with its parts' rows in job_death, whoever changes those.
CREATE OR REPLACE FUNCTION tailcar_note_death()
 RETURNS trigger
 LANGUAGE plpgsql
 SECURITY DEFINER
 SET plan_cache_mode TO 'force_generic_plan'
 SET enable_seqscan TO 'off'
 SET search_path TO 'pg_catalog', 'tailcar_outbox', 'pg_temp'
AS $function$
begin
    -- A part that is deleted has still ended as it did. It only stops holding its parent.
    if tg_op = 'DELETE' and not exists (select from job where job_id = old.job_id) then
        new := old;
        new.dismissed_at := coalesce(old.dismissed_at, now());
    end if;
    perform tailcar_note_parts(parent_id, dead => sum(sign * (not is_cancelled)::integer), cancelled => sum(sign * is_cancelled::integer),
                               holding => sum(sign * (not is_cancelled and dismissed_at is null)::integer))
       from (values (-1, old.parent_id, old.dead_reason, old.dismissed_at),
                    (1, new.parent_id, new.dead_reason, new.dismissed_at)) as change (sign, parent_id, dead_reason, dismissed_at)
      cross join lateral (select dead_reason = 'STALE' or tailcar_state('DEAD', null, dead_reason, dismissed_at) = 'cancelled')
            as ending (is_cancelled)
      where parent_id is not null
      group by parent_id;
    return null;
end
$function$;
