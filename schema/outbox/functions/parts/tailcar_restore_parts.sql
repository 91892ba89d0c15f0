-- Makes a cancelled parent that tailcar_revive has moved to the outbox wait again, and restores the parts that were cancelled with it.
-- A part that was undone, or has had its only attempt, must not start again. It comes back dead, so that the parent does not run
-- without it unnoticed.
CREATE OR REPLACE FUNCTION tailcar_restore_parts(parent text)
 RETURNS void
 LANGUAGE plpgsql
AS $function$
declare
    parts       text[];
    due_ats     timestamptz[];
    stay_dead   text[];
    interrupted text[];
begin
    perform tailcar_start_waiting(parent);
    perform tailcar_note_parts(parent);
    select array_agg(job_id) filter (where fate <> 'dead'), array_agg(due_at) filter (where fate <> 'dead'),
           array_agg(job_id) filter (where fate = 'dead'), array_agg(job_id) filter (where fate = 'interrupted')
      into parts, due_ats, stay_dead, interrupted
      from (select job_id from job where parent_id = parent collate "C" order by job_id for no key update) as part
     cross join lateral (select greatest(enqueued_at, now()) as due_at,
                                case when is_undone then 'dead'
                                     when (max_attempts, attempt_count) <> (1, 1) then 'revived'
                                     when starts_with(last_error, 'cancelled while it was dead of ') then 'dead'
                                     else 'interrupted'
                                end as fate
                           from job_death
                          where job_id = part.job_id and is_cancelled_with_parent
                         offset 0) as death;
    perform tailcar_revive_jobs(parts, due_ats, due_ats);

    if stay_dead is not null then
        -- This undoes what tailcar_cancel has made of a death. Its failure job or undo job exists already.
        update job_death
           set (dead_reason, last_error) = (
                   select coalesce(cause[1], 'UNDONE'), case when cause is null then 'it was undone when its parent was cancelled' else cause[2] end
                     from regexp_match(last_error, '^cancelled while it was dead of (\w+)(?:: (.*))?') as cause),
               (dismissed_at, is_cancelled_with_parent) = (null, false)
         where job_id = any(stay_dead);
    end if;
    if interrupted is not null then
        update outbox set attempt_count = 1 where job_id = any(interrupted);
        perform tailcar_record_death(outbox, 'ATTEMPTS_EXHAUSTED', 'its parent was cancelled during its only attempt')
           from outbox
          where job_id = any(interrupted);
    end if;
end
$function$;
