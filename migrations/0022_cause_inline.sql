-- The same values in half the time: without concat_ws, which is only stable, PostgreSQL can inline the function.

create or replace function tailcar_cause(destination text, dead_reason text, error text) returns text
    language sql immutable parallel safe
as $$
    select to_hex(hashtextextended(substr(
               coalesce(' ' || destination, '') || coalesce(' ' || dead_reason, '')
               || coalesce(' ' || regexp_replace(left(error, 500), '[0-9A-Fa-f]{8,}(?:-[0-9A-Fa-f]{4,})*|[0-9]+', '#', 'g'), ''),
               2), 0))
$$;
