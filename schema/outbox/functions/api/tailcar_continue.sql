-- Commits a step in its handler's transaction: it stores the checkpoint and the progress, ends the claim, and has the job run again.
-- It raises the errors of tailcar_finish. docs/protocol.md explains it.
CREATE OR REPLACE FUNCTION tailcar_continue(
    job_id text,
    token uuid,
    checkpoint jsonb,
    done bigint DEFAULT NULL::bigint,
    total bigint DEFAULT NULL::bigint,
    wait_for text DEFAULT NULL::text,
    sleep interval DEFAULT NULL::interval,
    timeout interval DEFAULT NULL::interval
)
 RETURNS void
 LANGUAGE plpgsql
 SECURITY DEFINER
 SET search_path TO 'pg_catalog', 'tailcar_outbox', 'pg_temp'
AS $function$
begin
    if checkpoint is null then
        raise invalid_parameter_value using message = 'checkpoint is missing';
    end if;
    perform tailcar_finish_with(job_id, token, jsonb_build_object(
        'checkpoint', checkpoint, 'done', done, 'total', total,
        'wait_for', wait_for, 'sleep', extract(epoch from sleep), 'timeout', extract(epoch from timeout)));
end
$function$;
