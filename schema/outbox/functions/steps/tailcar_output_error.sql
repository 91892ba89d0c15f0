-- Returns an error message if `value` is too long for a result, a checkpoint or a signal, and otherwise null. `noun` says which it is.
CREATE OR REPLACE FUNCTION tailcar_output_error(noun text, value jsonb)
 RETURNS text
 LANGUAGE sql
 STABLE
    return case when not tailcar_payload_is_small(value) and (tailcar_compact_bytes(tailcar_payload_text(value), 65536) <= 65536) is not true
                then format('the %s is longer than 64 KiB: store the data and refer to it', noun)
           end;
