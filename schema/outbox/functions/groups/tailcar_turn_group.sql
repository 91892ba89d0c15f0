-- Returns the group in which a new job takes its turn, or null if it needs none. Under a limit for each group, the jobs without
-- a group form one.
CREATE OR REPLACE FUNCTION tailcar_turn_group(group_name text, rule tailcar_limit)
 RETURNS text
 LANGUAGE sql
 IMMUTABLE PARALLEL SAFE
    return coalesce(group_name, case when coalesce((rule).concurrency, (rule).group_rate) is not null then tailcar_no_group() end);
