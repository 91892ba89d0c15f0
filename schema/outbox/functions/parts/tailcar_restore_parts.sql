-- Makes a cancelled parent that tailcar_revive has moved to the outbox wait again, and restores the parts that were cancelled with it.
-- A part that has had its only attempt must not start twice. It comes back dead, so that the parent does not run without it unnoticed.
CREATE OR REPLACE FUNCTION tailcar_restore_parts(parent text)
 RETURNS void
 LANGUAGE plpgsql
AS $function$
declare
    parts       text[];
    due_ats     timestamptz[];
    were_dead   text[];
    interrupted text[];
begin
    perform tailcar_start_waiting(parent);
    perform tailcar_note_parts(parent);
    select array_agg(job_id) filter (where not is_spent or was_running), array_agg(due_at) filter (where not is_spent or was_running),
           array_agg(job_id) filter (where is_spent and not was_running), array_agg(job_id) filter (where is_spent and was_running)
      into parts, due_ats, were_dead, interrupted
      from (select job_id from job where parent_id = parent collate "C" order by job_id for no key update) as part
     cross join lateral (select greatest(enqueued_at, now()) as due_at, (max_attempts, attempt_count) = (1, 1) as is_spent,
                                starts_with(last_error, 'cancelled while it was dead of ') is not true as was_running
                           from job_death
                          where job_id = part.job_id and is_cancelled_with_parent
                         offset 0) as death;
    perform tailcar_revive_jobs(parts, due_ats, due_ats);

    if were_dead is not null then
        -- This undoes what tailcar_cancel has made of the death, whose failure job exists already.
        update job_death
           set (dead_reason, last_error) = (select cause[1], cause[2] from regexp_match(last_error, ' dead of (\w+)(?:: (.*))?') as cause),
               (dismissed_at, is_cancelled_with_parent) = (null, false)
         where job_id = any(were_dead);
    end if;
    if interrupted is not null then
        update outbox set attempt_count = 1 where job_id = any(interrupted);
        perform tailcar_record_death(outbox, 'ATTEMPTS_EXHAUSTED', 'its parent was cancelled during its only attempt')
           from outbox
          where job_id = any(interrupted);
    end if;
end
$function$;
