-- Splits a cron expression into its fields.
CREATE OR REPLACE FUNCTION tailcar_cron_fields(cron text)
 RETURNS text[]
 LANGUAGE sql
 IMMUTABLE PARALLEL SAFE
    return array_remove(regexp_split_to_array(cron collate "C", E'[ \t\r\n]+'), '');
