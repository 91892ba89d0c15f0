-- Completes a job whose handler has no transaction. tailcar_finish requires the setting tailcar.claim to hold the claim's token,
-- and this function sets it on the client's behalf. If the client called set_config itself, RDS Proxy would pin its session to
-- one database connection, which other clients could then not share. The proxy does not notice a call inside a function.
CREATE OR REPLACE FUNCTION tailcar_finish_alone(job_id text, token uuid, output jsonb DEFAULT NULL::jsonb)
 RETURNS void
 LANGUAGE plpgsql
 SET search_path TO 'pg_catalog', 'tailcar_outbox', 'pg_temp'
AS $function$
begin
    perform tailcar_finish_with(job_id, set_config('tailcar.claim', token::text, true)::uuid, output);
end
$function$;
