//! Lets job handlers use the tables of the user's service, if the CloudFormation stack has created the Aurora cluster itself.
//!
//! In such a cluster the functions always log in as their own database users, and nobody could have granted those users any
//! permissions before the deploy.

use sqlx::PgPool;

/// Lets the consumer's database role, with which job handlers run, use all schemas, sequences and tables that the current user
/// creates from now on.
///
/// The outbox's migrations revoke default privileges from their own tables, so the consumer gains no permissions on those.
pub async fn grant_to_consumer(db: &PgPool) -> Result<(), crate::Error> {
    sqlx::raw_sql(
        r"
        -- default_privileges::grant_to_consumer
        do $$
        begin
            execute format('alter default privileges grant usage on schemas to %1$I;
                            alter default privileges grant usage, select on sequences to %1$I;
                            alter default privileges grant select, insert, update, delete on tables to %1$I',
                           tailcar_outbox.tailcar_role('consumer'));
        end
        $$
        ",
    )
    .execute(db)
    .await?;
    Ok(())
}
