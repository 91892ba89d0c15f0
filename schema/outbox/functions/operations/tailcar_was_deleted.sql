-- Returns whether an operator has deleted a job with this id. If so, a message for that job has merely arrived after the deletion,
-- and need not be quarantined.
CREATE OR REPLACE FUNCTION tailcar_was_deleted(id text)
 RETURNS boolean
 LANGUAGE plpgsql
 STABLE SECURITY DEFINER
 SET enable_seqscan TO 'off'
 SET enable_bitmapscan TO 'on'
 SET jit TO 'off'
 SET search_path TO 'pg_catalog', 'tailcar_outbox', 'pg_temp'
AS $function$
begin
    return exists (select from operator_action where result @> jsonb_build_object('deleted', jsonb_build_array(id))
        and not dry_run);
end
$function$;
