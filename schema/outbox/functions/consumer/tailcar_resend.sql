-- Makes a job's event NEW again, so that a new message is sent at the time `due`. The caller must have locked the job,
-- and may delete the current message only if this returns true. It returns false if the event is locked, dead or
-- missing.
CREATE OR REPLACE FUNCTION tailcar_resend(job_type text, job_id text, generation integer, due timestamp with time zone)
 RETURNS boolean
 LANGUAGE plpgsql
 SET enable_seqscan TO 'off'
 SET search_path TO 'pg_catalog', 'tailcar_outbox', 'pg_temp'
AS $function$
begin
    -- The event may still be NEW, if the relay has sent it but not yet marked it. Raising send_round keeps that relay from
    -- marking it as PUBLISHED, which would undo the resend.
    update outbox_event
       set status          = 'NEW',
           send_round      = send_round + 1,
           published_at    = null,
           attempt_count   = 0,
           next_attempt_at = due,
           last_error      = null
     where event_id = (select event_id
                         from outbox_event
                        where event_id = tailcar_event_id($1, $2, generation)
                          and dead_reason is null
                          for no key update skip locked);
    return found;
end
$function$;
