-- The body of tailcar_finish and tailcar_continue. It checks that this is the handler's transaction, and then ends the claim with an
-- `output` as tailcar_complete_with takes it.
CREATE OR REPLACE FUNCTION tailcar_finish_with(job_id text, token uuid, output jsonb)
 RETURNS void
 LANGUAGE plpgsql
 SECURITY DEFINER
 SET enable_seqscan TO 'off'
 SET lock_timeout TO '50ms'
 SET search_path TO 'pg_catalog', 'tailcar_outbox', 'pg_temp'
AS $function$
begin
    if (current_setting('tailcar.claim', true) = token::text) is not true then
        raise exception 'this is not the transaction that was opened for the job: its handler has committed or rolled back'
            using errcode = 'TC002', hint = 'Begin the transaction with set_config(''tailcar.claim'', token, true).';
    end if;
    if current_setting('tailcar.only_attempt', true) = token::text then
        perform tailcar_lock_job(job_id, token);
    end if;
    if (select has_window from outbox where outbox.job_id = $1 collate "C" and claimed_by = token) then
        perform from collection_window
          where (dataset, window_start, generation)
                = (select dataset, window_start, window_generation from job where job.job_id = $1 collate "C")
            for share;
        if not found then
            raise exception 'the job''s window does not exist in the job''s generation' using errcode = 'TC003';
        end if;
    end if;
    if output is null then
        perform tailcar_complete_or_fail(job_id, token, null);
    else
        perform tailcar_complete_with(job_id, token, null, output);
    end if;
end
$function$;
