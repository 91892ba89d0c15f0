-- Returns an error message if a group's name is invalid, and otherwise null.
CREATE OR REPLACE FUNCTION tailcar_group_error(group_name text)
 RETURNS text
 LANGUAGE sql
 IMMUTABLE PARALLEL SAFE
    return case when char_length(group_name) not between 1 and 256 then 'a group''s name must have 1 to 256 characters' end;
