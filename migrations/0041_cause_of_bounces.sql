-- A mail provider's error names the recipient, which gave each bounce a cause of its own.

create or replace function tailcar_cause(destination text, dead_reason text, error text) returns text
    language sql immutable parallel safe
as $$
    select to_hex(hashtextextended(substr(
               coalesce(' ' || destination, '') || coalesce(' ' || dead_reason, '')
               || coalesce(' ' || regexp_replace(left(error, 500),
                                                 -- Looking for an address is slower, so only where there can be one.
                                                 case when strpos(error, '@') > 0 then '[[:alnum:]._%+-]+@[[:alnum:].-]+|' else '' end
                                                 || '[0-9A-Fa-f]{8,}(?:-[0-9A-Fa-f]{4,})*|[0-9]+', '#', 'g'), ''),
               2), 0))
$$;
comment on function tailcar_cause is
    'The same for all jobs that died of the same cause: their errors differ only in numbers, ids and mail addresses.';
