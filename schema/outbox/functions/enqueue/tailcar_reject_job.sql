-- Raises the error for an invalid job, unless `error` is null.
--
-- A retry cannot help a handler that gets this error. Hosts know that from its field `constraint`, which names the reason with which
-- the handler's own job dies. See docs/protocol.md.
CREATE OR REPLACE FUNCTION tailcar_reject_job(error text)
 RETURNS void
 LANGUAGE plpgsql
 PARALLEL SAFE STRICT
AS $function$
begin
    raise invalid_parameter_value using message = error, constraint = 'tailcar_bad_payload';
end
$function$;
