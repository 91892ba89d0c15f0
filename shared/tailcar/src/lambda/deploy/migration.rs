//! One run of the migrator, the Lambda function that brings the database schema up to date. A panic or a timeout is reported like
//! any other error.

use std::panic::AssertUnwindSafe;
use std::time::{Duration, Instant};

use futures::FutureExt;
use serde_json::{Value, json};
use tracing::warn;

use super::function_login::FunctionLogin;
use super::ownership::Stack;
use super::{Plan, default_privileges};
use crate::database::{migrate, roles, runner};
use crate::lambda::postgres::{self, Postgres, SecretError};
use crate::process::telemetry::Chain;
use crate::process::time_left::TimeLeft;

/// The time that is reserved at the end of an invocation to report a timeout.
const TIME_TO_REPORT: Duration = Duration::from_secs(5);
/// How long a deploy retries transient errors. A paused database takes time to wake up, and a new permission or security group
/// rule takes time to have an effect.
const RETRY_FOR: Duration = Duration::from_mins(2);
/// Replaces `RETRY_FOR` if the CloudFormation stack has created the Aurora cluster itself. A new cluster can be reported as
/// available before its writer instance is, and the rollback of a failed deploy would delete the cluster.
const RETRY_CLUSTER_FOR: Duration = Duration::from_mins(10);
const RETRY_PAUSE: Duration = Duration::from_secs(1);
/// A failed migration is retried only if this much of the invocation is left. With less, the retry would report a timeout instead
/// of its real error.
const ATTEMPT: Duration = Duration::from_secs(30);
const ABORTS: &str = "a job that panics aborts its whole batch: set panic = \"unwind\" in [profile.release]";

#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The deploy is refused, because the stack's other Lambda functions would not start with this configuration, or would take
    /// the jobs of another stack that uses the same database.
    #[error("cannot use the configuration")]
    Configuration { source: crate::Failed, is_temporary: bool },
    #[error("the template does not match the code: {0}. Run `tailcar init`, then build and deploy again")]
    Template(String),
    /// The migrator could not log in, so nothing was changed.
    #[error("cannot reach the database")]
    Database(#[from] postgres::Error),
    /// Tailcar's migrations failed, or one of the pipeline's own.
    #[error("failed to migrate the schema")]
    Migration(#[from] crate::Error),
    #[error("the functions failed to log in {0}")]
    FunctionLogin(&'static str, #[source] postgres::Error),
    #[error("the migrator panicked")]
    Panicked,
    /// The invocation has run out of time. Invoke the migrator again, with a longer timeout if necessary. An index that is being
    /// built keeps building meanwhile.
    #[error("the migrations take longer than this function's timeout")]
    OutOfTime,
}

impl Error {
    /// Whether the same call may succeed in a minute.
    fn is_temporary(&self) -> bool {
        match self {
            Self::Configuration { is_temporary, .. } => *is_temporary,
            Self::Database(error) | Self::FunctionLogin(_, error) => match error {
                postgres::Error::Secret(error) => matches!(error, SecretError::Refused(..)),
                postgres::Error::Database(error) => error.is_transient(),
                _ => false,
            },
            Self::Migration(error) => error.is_transient(),
            _ => false,
        }
    }
}

#[derive(Debug, PartialEq, Eq)]
pub struct Migrated {
    /// Tailcar's migrations that this run applied, oldest first.
    pub applied: Vec<String>,
    /// The highest number of an applied migration. A newer release may have applied some that this one does not know.
    pub version: i64,
    /// Warnings that a person should read.
    pub warnings: Vec<String>,
    /// The migrations of the user's own tables that this run applied.
    pub own: Vec<String>,
    /// The prefix that the names of this outbox's database roles share.
    pub role_prefix: String,
    /// The database's name and address.
    pub database: String,
}

impl Migrated {
    /// Returns the result as JSON, for a caller that has invoked the migrator function directly and not through CloudFormation.
    pub fn to_json(&self) -> Value {
        let hash = migrate::schema_hash();
        json!({
            "applied": self.applied, "own": self.own, "warnings": self.warnings,
            "schema_version": self.version, "schema_hash": hash, "database": self.database,
        })
    }
}

/// Brings the database schema up to date. If `logins` is set, it also creates the database users with which the other Lambda
/// functions log in by IAM.
pub struct Migration<'a> {
    pub database: Postgres,
    pub plan: Plan<'a>,
    /// The [`Needs`](super::Needs) from which the CloudFormation template was generated, as JSON. A deploy compares them with the
    /// needs of the code.
    pub template: Option<String>,
    pub logins: bool,
    /// The database login of the other Lambda functions, which a deploy tests.
    pub function_login: FunctionLogin,
    /// In a VPC, the database port that the stack's security groups open.
    pub open_port: Option<u16>,
    /// Whether the CloudFormation stack has created the database's Aurora cluster, instead of using an existing server.
    pub is_stacks_cluster: bool,
}

impl Migration<'_> {
    /// Migrates as part of a deploy.
    ///
    /// Unlike `run`, it also checks that the template fits the code, that the configuration is usable, that no other
    /// CloudFormation stack runs the jobs of this database, and that the other Lambda functions can log in. It retries transient
    /// errors for some minutes.
    pub async fn run_in_deploy(&self, stack: Stack<'_>, time_left: TimeLeft) -> Result<Migrated, Error> {
        let begun = Instant::now();
        let retry_for = if self.is_stacks_cluster { RETRY_CLUSTER_FOR } else { RETRY_FOR };
        loop {
            match Box::pin(self.check_and_run(stack, time_left)).await {
                Err(error)
                    if error.is_temporary() && begun.elapsed() < retry_for && time_left.allows(ATTEMPT) =>
                {
                    warn!(error = %Chain(&error), "cannot reach the database or the configuration yet; retrying");
                    tokio::time::sleep(RETRY_PAUSE).await;
                }
                outcome => return outcome,
            }
        }
    }

    async fn check_and_run(&self, stack: Stack<'_>, time_left: TimeLeft) -> Result<Migrated, Error> {
        if let (Some(needs), Some(template)) = (&self.plan.needs, &self.template) {
            needs.compare(template).map_err(Error::Template)?;
        }
        if let Some(check) = self.plan.check {
            check().await?;
        }
        let migrated = self.attempt(Some(stack), time_left).await?;
        let owner = self.database.pool().connect_options();
        Box::pin(self.function_login.check(&owner, &migrated.role_prefix)).await?;
        Ok(migrated)
    }

    /// Returns the text with which `error` fails a deploy.
    pub async fn reason(&self, error: &Error) -> String {
        let remedy = Box::pin(self.remedy(error)).await.map(|remedy| format!("{remedy}. The error was: "));
        format!("{}{}", remedy.unwrap_or_default(), Chain(error))
    }

    /// Migrates within `time_left`. Calling it again is harmless, whatever the error.
    pub async fn run(&self, time_left: TimeLeft) -> Result<Migrated, Error> {
        self.attempt(None, time_left).await
    }

    fn address(&self) -> String {
        let options = self.database.pool().connect_options();
        let name = options.get_database().unwrap_or(options.get_username());
        format!("{name} at {}:{}", options.get_host(), options.get_port())
    }

    async fn attempt(&self, stack: Option<Stack<'_>>, time_left: TimeLeft) -> Result<Migrated, Error> {
        let work = AssertUnwindSafe(Box::pin(self.migrate(stack, time_left))).catch_unwind();
        let left = time_left.remaining();
        let ended = tokio::time::timeout(left.saturating_sub(TIME_TO_REPORT).max(left / 2), work).await;
        ended.map_err(|_| Error::OutOfTime)?.map_err(|_| Error::Panicked)?
    }

    async fn migrate(&self, stack: Option<Stack<'_>>, time_left: TimeLeft) -> Result<Migrated, Error> {
        self.database.connectable().await?;
        let db = self.database.pool();
        // A cluster that the stack has created begins without the database.
        if self.is_stacks_cluster || self.plan.owns_database {
            migrate::create_if_missing(db).await?;
        }
        migrate::connect(db).await?;
        let admission = match stack {
            Some(stack) => Some(stack.admit(db, time_left).await?),
            None => None,
        };
        let migrate::Migrated { applied, mut warnings, .. } = migrate::install(db).await?;
        runner::mark_deployed(db).await?;
        if let Some(admission) = admission {
            admission.record(db, time_left).await?;
        }
        self.plan.declarations.add_missing(db).await?;
        if self.logins {
            roles::create_logins(db).await?;
        }
        if self.is_stacks_cluster && self.plan.is_pipeline {
            default_privileges::grant_to_consumer(db).await?;
        }
        let own = match self.plan.own {
            Some(own) => migrate::migrate_own(db, own).await?,
            None => Vec::new(),
        };
        if cfg!(panic = "abort") {
            warn!("{ABORTS}");
            warnings.push(ABORTS.to_owned());
        }
        let version = migrate::applied(db).await?.last().map_or(0, |(version, _)| *version);
        let database = self.address();
        Ok(Migrated { applied, version, warnings, own, role_prefix: roles::prefix(db).await?, database })
    }
}

#[cfg(test)]
mod tests;
