-- Calls tailcar_limits_groups with the permissions of this function's owner, for a writer that may read no table.
CREATE OR REPLACE FUNCTION tailcar_limits_groups_as_owner(queue text)
 RETURNS boolean
 LANGUAGE plpgsql
 STABLE SECURITY DEFINER
 SET search_path TO 'pg_catalog', 'tailcar_outbox', 'pg_temp'
AS $function$
begin
    return tailcar_limits_groups(queue);
end
$function$;
