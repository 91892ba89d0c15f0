//! The janitor, and people who delete rows.

use tailcar::repair::janitor;

use super::{RETENTION, Real};
use crate::model::outcome::Outcome;
use crate::model::subject::{Slot, hours};

impl Real {
    pub(super) async fn purge(&self) -> Outcome {
        Outcome::Removed(janitor::remove_jobs(&self.db, hours(RETENTION), 500, &mut None).await.unwrap())
    }

    pub(super) async fn delete(&self, slot: Slot) -> Outcome {
        sqlx::query("delete from job where job_id = $1")
            .bind(slot.job_id().as_str())
            .execute(&self.db)
            .await
            .unwrap();
        Outcome::Nothing
    }
}
