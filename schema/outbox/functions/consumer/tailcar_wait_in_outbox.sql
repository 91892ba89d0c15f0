-- Decides where a job that cannot run yet will wait. Either its message stays in the queue and is delivered again, or the job
-- waits in the outbox: its message is deleted, and its event is sent again at the time `due`.
--
-- The outbox is chosen if the wait is longer than a minute, or if the destination is paused or has a rate limit. The function
-- returns true only if tailcar_resend has then made the event NEW again, so that the caller may delete the message.
CREATE OR REPLACE FUNCTION tailcar_wait_in_outbox(job_type text, job_id text, generation integer, queue text, due timestamp with time zone)
 RETURNS boolean
 LANGUAGE plpgsql
 SECURITY DEFINER
 SET enable_seqscan TO 'off'
 SET search_path TO 'pg_catalog', 'tailcar_outbox', 'pg_temp'
AS $function$
begin
    -- The smoke test purges a queue to simulate lost messages, so the messages of its jobs have to stay in the queue. Those jobs
    -- wait in the outbox only if their destination is paused.
    if (due <= clock_timestamp() + interval '1 minute' or job_type = 'tailcar-smoke')
       and not exists (select from lane where destination = queue and paused_until > now())
       and (job_type = 'tailcar-smoke'
           or not exists (select from tailcar_limit where destination = queue and rate is not null)) then
        return false;
    end if;
    return tailcar_resend(job_type, job_id, generation, due);
end
$function$;
