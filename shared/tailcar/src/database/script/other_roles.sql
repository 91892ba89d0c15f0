-- The statements that shut out the roles of other outboxes. A copy, or a database that was renamed, has brought the grants to the
-- roles of another name along. That name may no longer be a database's, so it is also read from the grant to its dead_letter role.
with granted (role) as (
    select grantee::regrole::text
      from pg_class, aclexplode(relacl)
     where pg_class.oid = '_sqlx_migrations'::regclass and grantee <> relowner
)
select format('revoke all on all tables in schema tailcar_outbox from %s; '
              'revoke all on all functions in schema tailcar_outbox from %1$s', role)
  from granted
 where role in (select tailcar_role(component, datname) from unnest(components) as component, pg_database
                union
                select substring(other.role from '^(tailcar_[a-z0-9_]+_)dead_letter$') || component
                  from unnest(components) as component, granted as other
                except
                select tailcar_role(component) from unnest(components) as component)
