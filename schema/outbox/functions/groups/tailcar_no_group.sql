-- Returns the name of the group that the jobs without a group form under a limit. Only turn_group and their turns have this name.
CREATE OR REPLACE FUNCTION tailcar_no_group()
 RETURNS text
 LANGUAGE sql
 IMMUTABLE PARALLEL SAFE
    return '(no group)';
