//! Writes everything that a pipeline declares about itself to the database: its job types, and the limits of its destinations.

use std::time::Duration;

use sqlx::{PgConnection, PgPool};

use super::limits::Code;
use super::{job_types, limits};
use crate::Error;

#[derive(Clone, Debug, Default)]
pub struct Declarations {
    pub job_types: Vec<job_types::Declaration>,
    pub limits: Vec<limits::Declaration>,
}

impl Declarations {
    /// Adds the job types and limits that the database lacks. It changes no existing job type, and no destination that already
    /// has limits.
    ///
    /// This is for a release that is being deployed. The deploy may still fail, and leave the old release running.
    pub async fn add_missing(&self, db: &PgPool) -> Result<(), Error> {
        self.add_missing_on(&mut *db.acquire().await?).await
    }

    pub(crate) async fn add_missing_on(&self, db: &mut PgConnection) -> Result<(), Error> {
        job_types::add_missing(&mut *db, &self.job_types).await?;
        limits::add_missing(db, &self.limits).await
    }

    /// Writes the job types and limits of the release that is running. The caller has to repeat this within `lasting`, or an
    /// older release may change them back.
    pub async fn keep(&self, db: &PgPool, lasting: Duration) -> Result<(), Error> {
        self.write(&mut *db.acquire().await?, lasting, true).await
    }

    /// Writes the job types and limits of the running release, and protects them for `lasting` against older releases.
    ///
    /// A newer release may have replaced them. They are then written back only if `may_return` is set and that release's own
    /// protection has expired, as it does after a rollback.
    pub(crate) async fn write(
        &self,
        db: &mut PgConnection,
        lasting: Duration,
        may_return: bool,
    ) -> Result<(), Error> {
        job_types::write(&mut *db, &self.job_types, Some(lasting), may_return).await?;
        limits::write(db, &self.limits, lasting, Code::Runs { may_return }).await
    }

    /// Returns the job types that another running pipeline or release has stored in the database, and that this one does not
    /// have.
    pub(crate) async fn foreign_types(&self, db: &mut PgConnection) -> Result<Vec<String>, Error> {
        let running = job_types::all(db)
            .await?
            .into_iter()
            .filter(|known| known.is_running)
            .map(|known| known.job_type);
        Ok(running.filter(|name| self.job_types.iter().all(|own| own.job_type != name)).collect())
    }
}
