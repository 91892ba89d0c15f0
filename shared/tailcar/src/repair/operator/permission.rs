//! Decides who may delete and copy jobs. Unless `TAILCAR_DELETE_AND_COPY` is `enabled`, only the database user who owns Tailcar's
//! tables may, and only at the command line.

use sqlx::PgPool;

use super::{BadRequest, Error};
use crate::fault::FaultPoint;
use crate::process::settings::environment;

/// Whether a caller may delete and copy jobs. If an HTTP request carries this value in its extensions, it overrides the process's
/// setting `TAILCAR_DELETE_AND_COPY`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Permission {
    Granted,
    /// Granted only if the database user owns Tailcar's tables, and so could do the same in SQL.
    IfOwner,
    Denied,
}

impl Permission {
    /// Returns the permission for people who send their requests to a Lambda function or a worker process. It depends only on
    /// that process's `TAILCAR_DELETE_AND_COPY`.
    ///
    /// Owning Tailcar's tables does not count here. A worker often logs in to the database as their owner, and that says nothing
    /// about the people who can reach its web console.
    pub(crate) fn of_host() -> Self {
        let is_enabled = environment("TAILCAR_DELETE_AND_COPY").as_deref() == Some("enabled");
        if is_enabled { Self::Granted } else { Self::Denied }
    }

    /// Returns the permission for a person who runs the command `tailcar` with their own login to the database.
    pub fn of_command() -> Self {
        if Self::of_host() == Self::Granted { Self::Granted } else { Self::IfOwner }
    }

    pub(crate) async fn is_granted(self, db: &PgPool) -> Result<bool, crate::Error> {
        if self != Self::IfOwner {
            return Ok(self == Self::Granted);
        }
        let is_owner = sqlx::query_scalar!(
            r#"
            -- permission::is_owner
            select pg_has_role(relowner, 'usage') as "is_owner!" from pg_class where oid = 'tailcar_outbox.job'::regclass
            "#
        );
        Ok(is_owner.fetch_one(db).fault_point("permission::is_owner").await?)
    }

    pub(crate) async fn require(self, db: &PgPool) -> Result<(), Error> {
        if self.is_granted(db).await? {
            return Ok(());
        }
        let remedy = match self {
            Self::IfOwner => "Log in as the outbox's owner, or set TAILCAR_DELETE_AND_COPY=enabled",
            _ => {
                "Set DeleteAndCopy to enabled in the stack's template, or start any other host with TAILCAR_DELETE_AND_COPY=enabled"
            }
        };
        Err(BadRequest(format!("deleting and copying jobs is disabled. {remedy}")).into())
    }
}
