-- Checks cheaply whether a payload is far below the size limits. Most are, and callers then skip the costlier exact check.
CREATE OR REPLACE FUNCTION tailcar_payload_is_small(payload jsonb)
 RETURNS boolean
 LANGUAGE sql
 STABLE PARALLEL SAFE
    return case when pg_column_size(payload || '{}') > 512 then false else octet_length(payload::text) <= 65536 end;
