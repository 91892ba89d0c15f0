//! Restores Tailcar's roles and their permissions at each run of the migrator.
//!
//! A dump has no roles. On a new server `pg_restore` therefore skips every access list that names one, and
//! with it the revoke that kept PUBLIC from a function, while the migration record says that all is applied.
//! Only what is missing is granted, and only PostgreSQL's defaults are revoked, never a user's grant.

use sqlx::{AssertSqlSafe, PgConnection};

use super::roles::ROLES;

/// A role's name is this and its component.
const ROLE_PREFIX: &str = "tailcar_";
/// The SQLSTATEs when the migrator of another database has just created the same role.
const ROLE_EXISTS: [&str; 2] = ["42710", "23505"];

/// Creates the missing roles. Runs before the migrations, which may name them.
pub(super) async fn create_roles(connection: &mut PgConnection) -> sqlx::Result<()> {
    let statements = sqlx::query_scalar!(
        r#"
        -- permissions::create_roles
        select format('create role %I nologin', role) as "statement!"
          from unnest($1::text[]) as role
         where not exists (select from pg_roles where rolname = role)
        "#,
        &ROLES as &[&str],
    );
    for statement in statements.fetch_all(&mut *connection).await? {
        match sqlx::raw_sql(AssertSqlSafe(statement)).execute(&mut *connection).await {
            Err(sqlx::Error::Database(error))
                if error.code().is_some_and(|code| ROLE_EXISTS.contains(&&*code)) => {}
            other => other.map(drop)?,
        }
    }
    Ok(())
}

/// Restores the permissions in the schema of the migration record `record`, in one transaction. Runs after
/// the migrations: until they have succeeded, a table with one of our names may be somebody else's.
pub(super) async fn restore(connection: &mut PgConnection, record: &str) -> sqlx::Result<()> {
    let statements =
        sqlx::query_file_scalar!("src/database/permissions.sql", record, ROLE_PREFIX, &ROLES as &[&str])
            .fetch_all(&mut *connection)
            .await?;
    if !statements.is_empty() {
        sqlx::raw_sql(AssertSqlSafe(statements.join(";"))).execute(connection).await?;
        tracing::info!(statements = statements.len(), "set missing permissions");
    }
    Ok(())
}
