-- Completes a job in its handler's transaction. If it cannot, it raises an error, so that the handler's writes never commit
-- without the completion. docs/protocol.md explains it.
CREATE OR REPLACE FUNCTION tailcar_finish(job_id text, token uuid)
 RETURNS void
 LANGUAGE plpgsql
 SECURITY DEFINER
 SET enable_seqscan TO 'off'
 SET lock_timeout TO '50ms'
 SET search_path TO 'pg_catalog', 'tailcar_outbox', 'pg_temp'
AS $function$
declare
    held record;
begin
    if (current_setting('tailcar.claim', true) = token::text) is not true then
        raise exception 'this is not the transaction that was opened for the job: its handler has committed or rolled back'
            using errcode = 'TC002', hint = 'Begin the transaction with set_config(''tailcar.claim'', token, true).';
    end if;
    if current_setting('tailcar.only_attempt', true) = token::text then
        perform tailcar_lock_job(job_id, token);
    end if;
    select attempt_count, redrive_generation, dataset, window_start, window_generation into held
      from job
     where job.job_id = $1 collate "C" and claimed_by = token;
    if held.dataset is not null then
        perform from collection_window
          where (dataset, window_start, generation) = (held.dataset, held.window_start, held.window_generation)
            for share;
        if not found then
            raise exception 'the job''s window does not exist in the job''s generation' using errcode = 'TC003';
        end if;
    end if;
    perform tailcar_complete_or_fail(job_id, token, held.attempt_count, held.redrive_generation, null);
end
$function$;
