-- Returns the group in which a new job takes its turn, or null if it needs none. Under a limit, the jobs without a group form one. A
-- failure job and a job of the smoke test must not wait behind them.
CREATE OR REPLACE FUNCTION tailcar_turn_group(request job, rule tailcar_limit)
 RETURNS text
 LANGUAGE sql
 IMMUTABLE PARALLEL SAFE
AS $function$
    select coalesce(request.group_name,
                    case when rule.is_limited and request.death is null and request.job_type <> 'tailcar-smoke' then tailcar_no_group() end)
$function$;
