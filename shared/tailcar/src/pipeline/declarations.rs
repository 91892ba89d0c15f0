//! What a [`Pipeline`] tells the database about its job types and their limits.

use super::Pipeline;
use crate::JobType;
use crate::database::{Declarations, job_types, limits};
use crate::job::job_type::destinations;
use crate::process::Failed;

impl Pipeline {
    /// For `tailcar-testkit`: checks the pipeline, and writes its job types to the database. Each type's row also names the type
    /// of job to enqueue when one of its jobs dies.
    #[doc(hidden)]
    pub async fn declare_job_types(&self, db: &sqlx::PgPool) -> Result<(), Failed> {
        self.check()?;
        Ok(Declarations::of_job_types(self.declarations().job_types).apply_once(db).await?)
    }

    pub(crate) fn declarations(&self) -> Declarations {
        let of_type = |job_type: &JobType| {
            let subscriptions = self.subscriptions.iter().filter(|each| each.job_type.name == job_type.name);
            job_types::Declaration::new(job_type, self.periodic.schedules_of(job_type.name))
                .receiving(subscriptions.map(|each| each.queue.clone()).collect())
                .on_failure(self.failure_jobs.of(job_type.name).map(str::to_owned))
                .undoing(self.failure_jobs.has_undo_job(job_type.name))
        };
        let of_destination = |name: &str| {
            limits::Declaration::with_job_types(
                name,
                self.limits.get(name).map_or_default(|(limits, _)| *limits),
                &self.ordinary_types(name),
            )
        };
        let job_types = self.job_types();
        Declarations {
            job_types: job_types.iter().map(of_type).collect(),
            limits: destinations(&job_types).into_iter().map(of_destination).collect(),
        }
    }
}
