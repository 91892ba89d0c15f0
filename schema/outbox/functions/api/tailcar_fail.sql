-- Ends the claim of a job that has not succeeded, so that the job is retried later or dies. The action says whether to DELETE or
-- KEEP the message. docs/protocol.md explains it.
CREATE OR REPLACE FUNCTION tailcar_fail(
    job_id text,
    token uuid,
    kind text,
    error text,
    wait interval DEFAULT NULL::interval,
    reason text DEFAULT NULL::text,
    OUT action text,
    OUT state text
)
 RETURNS record
 LANGUAGE plpgsql
 SECURITY DEFINER
 SET enable_seqscan TO 'off'
 SET search_path TO 'pg_catalog', 'tailcar_outbox', 'pg_temp'
AS $function$
declare
    ended record;
begin
    if kind is null or kind not in ('transient', 'permanent', 'later', 'busy', 'group_busy', 'blocked', 'unrunnable',
                                    'out_of_time') then
        raise invalid_parameter_value
            using message = 'kind must be one of transient, permanent, later, busy, group_busy, blocked, unrunnable and out_of_time';
    end if;
    ended := tailcar_end_attempt(job_id, token, kind, error, wait, reason);
    state := case ended.outcome when 'lost' then null when 'dead' then 'dead' else 'retrying' end;
    action := case ended.outcome when 'lost' then 'KEEP' else 'DELETE' end;
    if ended.outcome = 'waiting' then
        -- The caller needs no SQS client, so even a short wait is spent in the outbox.
        perform tailcar_resend(array[job_id], array[ended.due]);
    end if;
end
$function$;
