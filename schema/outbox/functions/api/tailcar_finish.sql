-- Completes a job in its handler's transaction, and stores its result. If it cannot, it raises an error, so that the handler's writes
-- never commit without the completion. docs/protocol.md explains it.
CREATE OR REPLACE FUNCTION tailcar_finish(job_id text, token uuid, result jsonb DEFAULT NULL::jsonb)
 RETURNS void
 LANGUAGE plpgsql
 SECURITY DEFINER
 SET search_path TO 'pg_catalog', 'tailcar_outbox', 'pg_temp'
AS $function$
begin
    perform tailcar_finish_with(job_id, token, case when result is not null then jsonb_build_object('result', result) end);
end
$function$;
