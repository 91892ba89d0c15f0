//! All that a pipeline tells the database about itself.

use std::time::Duration;

use sqlx::PgPool;

use super::{job_types, limits};
use crate::Error;

#[derive(Clone, Debug, Default)]
pub struct Declarations {
    pub job_types: Vec<job_types::Declaration>,
    pub limits: Vec<limits::Declaration>,
}

impl Declarations {
    /// For code that is about to run, and may still fail to.
    pub async fn add_missing(&self, db: &PgPool) -> Result<(), Error> {
        job_types::add_missing(db, &self.job_types).await?;
        limits::add_missing(db, &self.limits).await
    }

    /// For the code that runs, which calls this again within `lasting`.
    pub async fn keep(&self, db: &PgPool, lasting: Duration) -> Result<(), Error> {
        job_types::keep(db, &self.job_types, lasting).await?;
        limits::keep(db, &self.limits, lasting).await
    }
}
