-- Returns the group in which a job takes its turn, from the job's columns of the same names.
--
-- A failure job keeps the empty name, to which only the destination's rate applies. In an ordered group it would wait forever
-- behind the dead job that it reports.
CREATE OR REPLACE FUNCTION tailcar_turn_group(group_name text, death jsonb)
 RETURNS text
 LANGUAGE sql
 IMMUTABLE PARALLEL SAFE
    return case when group_name = '' and death is null then tailcar_no_group() else group_name end;
