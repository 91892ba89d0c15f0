//! Reads what the migrator reports about permissions. The permissions themselves are granted by its script, in `script/permissions.sql`.

use sqlx::PgConnection;

use super::release;

/// Returns the role whose members may enqueue, or `None` if it is missing because the database user who installed Tailcar could
/// not create it.
pub(super) async fn writer_role(connection: &mut PgConnection) -> sqlx::Result<Option<String>> {
    sqlx::query_scalar!(
        "-- permissions::writer_role\nselect to_regrole(tailcar_outbox.tailcar_role('writer'))::text"
    )
    .fetch_one(connection)
    .await
}

/// Returns a warning for each role that has got access to Tailcar's tables, sequences or functions through
/// `alter default privileges`. Those privileges are not revoked, because a service may depend on them.
pub(super) async fn default_grants(connection: &mut PgConnection) -> sqlx::Result<Vec<String>> {
    sqlx::query_scalar!(
        r#"
        -- permissions::default_grants
        with objects (kind, type, catalog, id, schema, owner, acl) as (
            select 'table', 'r', tableoid, oid, relnamespace, relowner, relacl from pg_class where relname = any($1::text[])
            union all
            select 'sequence', 'S', tableoid, oid, relnamespace, relowner, relacl
              from pg_class
             where relkind = 'S'
               and oid in (select objid from pg_depend join pg_class as owner on owner.oid = refobjid where owner.relname = any($1))
            union all
            select 'function', 'f', tableoid, oid, pronamespace, proowner, proacl
              from pg_proc
             where starts_with(proname, 'tailcar_') and prosecdef
        ), revokes as (
            select role, format('revoke all on %s %s from %s;', kind,
                                string_agg(distinct (pg_identify_object(catalog, id, 0)).identity, ', '), role) as statement
              from objects, aclexplode(acl), coalesce(nullif(grantee, 0)::regrole::text, 'public') as role
             where schema = 'tailcar_outbox'::regnamespace and grantee <> owner and not starts_with(role, 'tailcar_')
               and grantee in (select (aclexplode(defaclacl)).grantee
                                 from pg_default_acl
                                where defaclrole = owner and defaclobjtype::text = type and defaclnamespace in (0, schema))
             group by role, kind
        )
        select format('default privileges give %s access to the outbox. Unless you intend that, run this and migrate again: %s',
                      role, string_agg(statement, ' ' order by statement)) as "warning!"
          from revokes
         group by role
         order by role
        "#,
        &[release::former_tables(), release::later_tables()].concat() as &[&str],
    )
    .fetch_all(connection)
    .await
}
