//! Reads the jobs that are claimed, with when they started and when their leases end.

use chrono::{DateTime, Utc};
use sqlx::PgExecutor;

use super::workers::Workers;
use crate::Error;
use crate::fault::FaultPoint;
use crate::monitor::gauges::{COUNT_MAX, Unfinished};

#[derive(Debug)]
pub struct Claimed {
    pub job_id: String,
    pub job_type: String,
    pub destination: String,
    pub started_at: Option<DateTime<Utc>>,
    pub lease_until: DateTime<Utc>,
}

impl Claimed {
    /// Reads the claimed jobs. No index covers them, so the statement searches each destination's oldest jobs until it has found
    /// as many as `unfinished` has counted. It also reads the jobs that the live `workers` list in their heartbeats.
    pub async fn read(
        db: impl PgExecutor<'_>,
        unfinished: &[Unfinished],
        workers: &Workers,
    ) -> Result<Vec<Self>, Error> {
        let claimed: Vec<_> = unfinished.iter().filter(|jobs| jobs.status == "CLAIMED").collect();
        let destinations: Vec<_> = claimed.iter().map(|jobs| jobs.destination.as_str()).collect();
        let counts: Vec<_> = claimed.iter().map(|jobs| jobs.count.cast_signed()).collect();
        let held: Vec<_> = workers.live().flat_map(|worker| &worker.job_ids).map(String::as_str).collect();
        if claimed.is_empty() && held.is_empty() {
            return Ok(Vec::new());
        }
        let claimed = sqlx::query_file_as!(
            Self,
            "src/api/running.sql",
            &destinations as &[&str],
            &counts,
            &held as &[&str],
            COUNT_MAX,
        );
        Ok(claimed.fetch_all(db).fault_point("pipeline::running").await?)
    }

    /// Returns for how long the job has run. It is `None` if the lease has ended, or if the claim's token has no start time.
    pub fn run_seconds(&self, now: DateTime<Utc>) -> Option<u64> {
        (now - self.started_at.filter(|_| self.lease_until > now)?).num_seconds().try_into().ok()
    }
}
