-- Returns its argument unchanged. Writers pass jobs with groups through it as a version check: an older schema lacks this
-- function, so the enqueue fails instead of silently ignoring the groups.
CREATE OR REPLACE FUNCTION tailcar_with_groups(jobs json)
 RETURNS json
 LANGUAGE sql
 IMMUTABLE PARALLEL SAFE
    return jobs;
