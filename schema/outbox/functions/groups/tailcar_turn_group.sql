-- Returns the group in which a new job takes its turn, or null if it needs none. Under a limit, the jobs without a group form one. A
-- job of the smoke test must not wait behind them.
CREATE OR REPLACE FUNCTION tailcar_turn_group(group_name text, job_type text, rule tailcar_limit)
 RETURNS text
 LANGUAGE sql
 IMMUTABLE PARALLEL SAFE
    return coalesce(group_name, case when (rule).is_limited and job_type <> 'tailcar-smoke' then tailcar_no_group() end);
