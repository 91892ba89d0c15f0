-- Returns an error message if `name` cannot be that of a signal, and otherwise null.
CREATE OR REPLACE FUNCTION tailcar_signal_name_error(name text)
 RETURNS text
 LANGUAGE sql
 IMMUTABLE PARALLEL SAFE
    return case when (length(name) between 1 and 400) is not true then 'a signal''s name must have 1 to 400 characters' end;
