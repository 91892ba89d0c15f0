-- Decides whether a job that cannot run yet waits in the outbox instead of in the queue. It does if it has more than a minute to
-- wait, or if its destination is paused or has a rate. Returns true if tailcar_resend has then made its event NEW again, so that
-- the caller may delete the message.
CREATE FUNCTION tailcar_wait_in_outbox(job_type text, job_id text, generation integer, queue text, due timestamp with time zone)
 RETURNS boolean
 LANGUAGE plpgsql
 SECURITY DEFINER
 SET enable_seqscan TO 'off'
 SET search_path TO 'pg_catalog', 'tailcar_outbox', 'pg_temp'
AS $function$
begin
    -- The smoke test purges its jobs' messages to simulate a loss. So those jobs wait in the queue, unless it is paused.
    if (due <= clock_timestamp() + interval '1 minute' or job_type = 'tailcar-smoke')
       and not exists (select from lane where destination = queue and paused_until > now())
       and (job_type = 'tailcar-smoke'
           or not exists (select from tailcar_limit where destination = queue and rate is not null)) then
        return false;
    end if;
    return tailcar_resend(job_type, job_id, generation, due);
end
$function$;
