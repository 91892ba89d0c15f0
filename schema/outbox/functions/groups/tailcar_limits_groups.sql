-- Returns whether a destination has a limit for each group, which its jobs without a group then share.
CREATE OR REPLACE FUNCTION tailcar_limits_groups(queue text)
 RETURNS boolean
 LANGUAGE plpgsql
 STABLE
AS $function$
begin
    return exists (select from tailcar_outbox.tailcar_limit
                    where destination = queue collate "C" and coalesce(concurrency, group_rate) is not null);
end
$function$;
