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
    /// Adds the job types and limits that the database lacks. This is for a release that is about to start and may still fail to,
    /// so it changes no existing job type, and no destination that already has limits.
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

    /// Like `keep`, but `may_return` says whether to restore declarations that a newer release has replaced and no longer renews,
    /// as after a rollback.
    pub(crate) async fn write(
        &self,
        db: &mut PgConnection,
        lasting: Duration,
        may_return: bool,
    ) -> Result<(), Error> {
        job_types::write(&mut *db, &self.job_types, Some(lasting), may_return).await?;
        limits::write(db, &self.limits, lasting, Code::Runs { may_return }).await
    }

    /// Returns the job types that some other running pipeline or release declares, and this one does not.
    pub(crate) async fn foreign_types(&self, db: &mut PgConnection) -> Result<Vec<String>, Error> {
        let running = job_types::all(db)
            .await?
            .into_iter()
            .filter(|known| known.is_running)
            .map(|known| known.job_type);
        Ok(running.filter(|name| self.job_types.iter().all(|own| own.job_type != name)).collect())
    }
}
