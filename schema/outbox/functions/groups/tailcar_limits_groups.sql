-- Returns whether a destination has a limit for each group, which its jobs without a group then share. The result is null for a
-- writer with only the grants of its own. That writer's jobs are brought under the limit when they are claimed.
CREATE OR REPLACE FUNCTION tailcar_limits_groups(queue text)
 RETURNS boolean
 LANGUAGE plpgsql
 STABLE
AS $function$
begin
    if pg_catalog.has_table_privilege('tailcar_outbox.tailcar_limit'::regclass, 'select') then
        return exists (select from tailcar_outbox.tailcar_limit
                        where destination = queue collate "C" and coalesce(concurrency, group_rate) is not null);
    elsif pg_catalog.has_function_privilege('tailcar_outbox.tailcar_limits_groups_as_owner'::regproc, 'execute') then
        return tailcar_outbox.tailcar_limits_groups_as_owner(queue);
    end if;
    return null;
end
$function$;
