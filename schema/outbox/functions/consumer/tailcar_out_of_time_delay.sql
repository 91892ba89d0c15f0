-- Returns the retry delay of a job that has lost an attempt by using up its whole Lambda invocation. With the usual `backoff` of a
-- few seconds, a handful of hanging jobs would occupy all of a destination's invocations. So the job waits as long as it would
-- `after_crash`, which is until SQS would deliver its message again, but for that reason at most five minutes.
--
-- A job with a max_age keeps its backoff, since it could expire during the longer wait.
CREATE OR REPLACE FUNCTION tailcar_out_of_time_delay(id text, backoff interval, after_crash interval)
 RETURNS interval
 LANGUAGE plpgsql
 STABLE
 SET enable_seqscan TO 'off'
 SET search_path TO 'pg_catalog', 'tailcar_outbox', 'pg_temp'
AS $function$
begin
    if after_crash is null or exists (select from job where job_id = id collate "C" and max_age is not null) then
        return backoff;
    end if;
    return greatest(backoff, least(after_crash, interval '5 minutes'));
end
$function$;
