-- Records the error of a failed attempt in job_failure. It is a trigger because attempts end in several places, including a claim
-- that takes over the job of a dead consumer.
CREATE OR REPLACE FUNCTION tailcar_keep_failure()
 RETURNS trigger
 LANGUAGE plpgsql
 SET search_path TO 'pg_catalog', 'tailcar_outbox', 'pg_temp'
AS $function$
declare
    has_vanished constant boolean := (new.status = 'CLAIMED' or new.dead_reason = 'EXPIRED') is true;
begin
    -- An attempt that was not counted, such as a snoozed one, is no failure. Neither is one that ended as cancelled or stale.
    if new.claimed_by is not distinct from old.claimed_by or new.status = 'PENDING' or new.attempt_count < old.attempt_count
       or new.dismissed_at is not null or new.dead_reason = 'STALE' then
        return null;
    end if;
    insert into job_failure (job_id, redrive_generation, attempt, has_ended, ran_on, error)
    values (old.job_id, old.redrive_generation, old.attempt_count, not has_vanished,
            -- A consumer sets this in the statement that records a failure. Storing it at the claim would slow down every job.
            nullif(current_setting('tailcar.ran_on', true), ''),
            case when has_vanished then 'the attempt never ended: its function was killed, ran out of time or of memory'
                 else coalesce(new.last_error, 'unknown')
            end)
        on conflict do nothing;
    return null;
end
$function$;
