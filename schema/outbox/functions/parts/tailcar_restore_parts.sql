-- Makes a cancelled parent that tailcar_revive has moved to the outbox wait again, and restores the parts that were cancelled with it.
-- A part that has had its only attempt stays cancelled, since it must not start twice.
CREATE OR REPLACE FUNCTION tailcar_restore_parts(parent text)
 RETURNS void
 LANGUAGE plpgsql
AS $function$
begin
    perform tailcar_start_waiting(parent);
    perform tailcar_note_parts(parent);
    perform tailcar_revive_jobs(array_agg(job_id), array_agg(due_at), array_agg(due_at))
       from (select job_id from job where parent_id = parent collate "C" order by job_id for no key update) as part
      cross join lateral (select greatest(enqueued_at, now()) as due_at
                            from job_death
                           where job_id = part.job_id and is_cancelled_with_parent and (max_attempts, attempt_count) <> (1, 1)
                          offset 0) as death;
end
$function$;
