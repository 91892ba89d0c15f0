-- Commits a step in its handler's transaction: it stores the checkpoint and the progress, ends the claim, and has the job run again.
-- It raises the errors of tailcar_finish. docs/protocol.md explains it.
CREATE OR REPLACE FUNCTION tailcar_continue(
    job_id text,
    token uuid,
    checkpoint jsonb,
    done bigint DEFAULT NULL::bigint,
    total bigint DEFAULT NULL::bigint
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
    perform tailcar_finish_with(job_id, token, jsonb_build_object('checkpoint', checkpoint, 'done', done, 'total', total));
end
$function$;
