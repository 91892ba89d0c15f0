//! Database roles and their login users. The migrator creates a role for each component, such as the relay.
//!
//! Roles belong to the whole server, while permissions belong to one database. Each login user is a member of one role, and has
//! no permissions of its own. It only carries the timeouts for its sessions, which thus apply behind a pooler too. An existing
//! user is never changed, because somebody may have created it by hand, with a password.

use sqlx::{AssertSqlSafe, PgPool};

use super::pool;
use crate::Error;
use crate::fault::FaultPoint;

/// The kinds of Lambda function, each of which has a role and a login user. A service that enqueues has the role `writer`.
pub const COMPONENTS: [&str; 11] = [
    "api",
    "collector",
    "consumer",
    "dead_letter",
    "inbox",
    "janitor",
    "monitor",
    "operator",
    "reconciler",
    "relay",
    "sweeper",
];

/// Returns the name of the login user for `role`.
pub fn login(role: &str) -> String {
    format!("{role}_login")
}

/// Returns the prefix of the names of Tailcar's roles for this database. A role's name is that prefix and a component, such as
/// `relay`.
pub async fn prefix(db: &PgPool) -> Result<String, Error> {
    let prefix =
        sqlx::query_scalar!("-- roles::prefix\nselect tailcar_outbox.tailcar_role('') as \"prefix!\"");
    Ok(prefix.fetch_one(db).fault_point("roles::prefix").await?)
}

/// Checks whether the current user has the permissions that each of Tailcar's `components`, such as `relay`, needs. Returns the
/// database role of each component for which it does not.
///
/// Only a sample of each role's permissions is checked.
pub async fn lacking(db: &PgPool, components: &[&str]) -> Result<Vec<String>, Error> {
    let roles = sqlx::query_scalar!(
        r#"
        -- roles::lacking
        select tailcar_outbox.tailcar_role(component) as "role!"
          from (values
               ('consumer', has_function_privilege('tailcar_outbox.tailcar_claim_new_jobs(text, text[], interval)',
                                                   'execute')
                            and has_table_privilege('tailcar_outbox.job_failure', 'select')
                            and has_table_privilege('tailcar_outbox.tailcar_worker', 'insert')),
               ('relay', has_column_privilege('tailcar_outbox.lane', 'lease_token', 'update')),
               ('reconciler', has_table_privilege('tailcar_outbox.tailcar_runner', 'update')),
               ('janitor', has_function_privilege('tailcar_outbox.tailcar_remove_jobs(interval, bigint, timestamptz)', 'execute'))) as checks (component, is_granted)
         where component = any($1) and not is_granted
        "#,
        components as &[&str],
    );
    let mut connection = pool::acquire(db).await?;
    Ok(roles.fetch_all(&mut *connection).fault_point("roles::lacking").await?)
}

/// Returns the quoted name of the role in effect, which need not be the login's. It is `None` if Tailcar's roles cannot be granted to
/// it: they are missing if the outbox's owner may not create roles, or if the database was copied and has not been migrated since.
pub(crate) async fn grantee(db: &PgPool) -> Result<Option<String>, Error> {
    let grantee = sqlx::query_scalar!(
        "-- roles::grantee\nselect case when to_regrole(tailcar_outbox.tailcar_role('consumer')) is not null then quote_ident(current_user) end"
    );
    let mut connection = pool::acquire(db).await?;
    Ok(grantee.fetch_one(&mut *connection).fault_point("roles::grantee").await?)
}

/// Creates a database user for each of Tailcar's components, such as the relay, that has none yet.
///
/// If the server has the role `rds_iam`, the users log in with IAM tokens. On other servers they are created without a password.
///
/// # Errors
///
/// [`Error::Logins`]: the user of `db` may not create these roles or grant them.
pub async fn create_logins(db: &PgPool) -> Result<(), Error> {
    let components = COMPONENTS.join(", ");
    sqlx::raw_sql(AssertSqlSafe(format!(
        r"
        -- roles::create_logins
        do $$
        declare
            role  text;
            login text;
        begin
            for role in
                select tailcar_outbox.tailcar_role(component)
                  from unnest('{{{components}}}'::text[]) as component
            loop
                login := role || '_login';
                continue when exists (select from pg_roles where rolname = login);
                begin
                    execute format('create role %I login', login);
                    execute format('alter role %I set statement_timeout = %L', login, '30s');
                    execute format('alter role %I set lock_timeout = %L', login, '5s');
                    execute format('alter role %I set idle_in_transaction_session_timeout = %L', login, '30s');
                    execute format('alter role %I set jit = off', login);
                    execute format('grant %I to %I', role, login);
                    if exists (select from pg_roles where rolname = 'rds_iam') then
                        execute format('grant rds_iam to %I', login);
                    end if;
                exception
                    -- The migrator of another database makes the same one at this moment.
                    when duplicate_object or unique_violation then null;
                    -- From PostgreSQL 16 on, createrole is not enough to grant a role that somebody else created.
                    when insufficient_privilege then
                        raise insufficient_privilege using message = format(
                            '%s: for IAM logins the migrator needs the secret of the master user. '
                            'Do not grant rds_iam to %I, whose password would stop working', sqlerrm, current_user);
                end;
            end loop;
        end
        $$
        ",
    )))
    .execute(db)
    .fault_point("roles::create_logins")
    .await
    .map_err(Error::Logins)?;
    Ok(())
}
