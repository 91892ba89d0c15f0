-- Calls tailcar_write_job with the permissions of this function's owner, so that a writer can enqueue a job without being allowed
-- to read any.
CREATE OR REPLACE FUNCTION tailcar_write_job_as_owner(text, text, text, jsonb, integer, interval, text, timestamp with time zone, text, text)
 RETURNS text
 LANGUAGE plpgsql
 SECURITY DEFINER
 SET search_path TO 'pg_catalog', 'tailcar_outbox', 'pg_temp'
AS $function$
begin
    return tailcar_write_job($1, $2, $3, $4, $5, $6, $7, $8, $9, $10);
end
$function$;
