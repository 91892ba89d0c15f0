-- Answers a message as tailcar_claim_job does, for a consumer that has no handler for its job and says why in `error`. The claim
-- ends in the transaction in which it began, so that a crash of the consumer cannot cost the job an attempt. The answer is then
-- `in_outbox`, or `exhausted` if the job has waited for a handler too often and is DEAD.
CREATE OR REPLACE FUNCTION tailcar_refuse(queue text, id text, generation integer, error text)
 RETURNS tailcar_answer
 LANGUAGE plpgsql
 SET search_path TO 'pg_catalog', 'tailcar_outbox', 'pg_temp'
AS $function$
declare
    claimed constant tailcar_answer := tailcar_claim_job(queue, id, generation, '1 minute', true);
    result  tailcar_answer;
begin
    if claimed.answer <> 'won' then
        return claimed;
    end if;
    select id, claimed.job_type, error, case outcome when 'dead' then 'exhausted' else outcome end,
           case outcome when 'dead' then 'UNKNOWN_JOB_TYPE' end
      into result.job_id, result.job_type, result.last_error, result.answer, result.dead_reason
      from tailcar_end_attempt(id, claimed.claimed_by, 'unrunnable', error, null, 'UNKNOWN_JOB_TYPE', false);
    return result;
end
$function$;
