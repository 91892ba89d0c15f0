-- Tailcar's functions, each with the parts of its definition that `create or replace` cannot change.
select oid, format('%s(%s) returns %s', proname, pg_get_function_identity_arguments(oid), pg_get_function_result(oid))
            || case when pronargdefaults > 0 then format(', %s optional', pronargdefaults) else '' end
            -- One that starts to run as its owner must not keep what PUBLIC was granted.
            || case when prosecdef then ', as owner' else '' end as signature
  from pg_proc
 where pronamespace = 'tailcar_outbox'::regnamespace and starts_with(proname, 'tailcar_')
   and proname not in ('tailcar_revision', 'tailcar_force_two_phase') -- The migrator writes these two itself.
