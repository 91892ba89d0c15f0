//! Makes the jobs DEAD that are past their `max_age`, wherever they wait, so that their failure jobs run on time.
//!
//! A claim checks the age too, but nothing claims a job during a pause, a snooze or an outage of its consumer. Each batch is one short
//! statement that waits for no row, and the destinations take turns, so a million expiries in one of them delay no other.

use std::collections::VecDeque;
use std::sync::{Mutex, PoisonError};

use chrono::{DateTime, Utc};
use serde::Deserialize;
use sqlx::PgExecutor;
use sqlx::types::Json;
use tracing::{error, info};

use crate::database::bounded_pool::BoundedPool;
use crate::fault::FaultPoint;
use crate::process::time_left::TimeLeft;
use crate::{DeadReason, Error};

#[derive(Default)]
pub(crate) struct Expiry {
    /// When the last run began, by the database's clock. A claimed job expires only if its lease had already ended by then. Just after
    /// an outage of the database all leases have ended, although workers still run those jobs and are about to renew them.
    last_run_at: Mutex<Option<DateTime<Utc>>>,
}

impl Expiry {
    /// Expires jobs until none is left or `time` is over, and returns their number.
    pub async fn run(&self, db: &BoundedPool, time: TimeLeft) -> Result<usize, Error> {
        let (now, names) = db.run(async |db| destinations(db).await).await?;
        let last_run_at = self.last_run_at.lock().unwrap_or_else(PoisonError::into_inner).replace(now);
        let mut turns: VecDeque<_> = names.into_iter().map(|name| (name, None)).collect();
        let mut expired = 0;
        while let Some((name, since)) = turns.pop_front()
            && !time.remaining().is_zero()
        {
            let batch = db.run(async |db| expire(db, &name, since, last_run_at).await).await?;
            if !batch.dead.is_empty() {
                batch.dead.iter().for_each(DeadJob::log);
                expired += batch.dead.len();
                // A relay that runs on demand has to send the failure jobs.
                crate::wake().await;
            }
            if batch.resume_at.is_some() {
                turns.push_back((name, batch.resume_at));
            }
        }
        Ok(expired)
    }
}

struct Batch {
    dead: Json<Vec<DeadJob>>,
    resume_at: Option<DateTime<Utc>>,
}

#[derive(Deserialize)]
struct DeadJob {
    job_id: String,
    job_type: String,
    dead_reason: String,
    last_error: Option<String>,
}

impl DeadJob {
    /// Writes the same line as a consumer that finds the job dead, since users' alerts may look for it.
    fn log(&self) {
        if self.dead_reason == DeadReason::Stale.as_str() {
            info!(job.id = self.job_id, "the job is DEAD: stale");
        } else {
            error!(
                error = self.last_error.as_deref().unwrap_or("it did not finish within its max_age"),
                job.id = self.job_id,
                job.type = self.job_type,
                job.dead_reason = self.dead_reason,
                "the job is DEAD: expired"
            );
        }
    }
}

/// Returns the database's time, and the destinations that have unfinished jobs.
async fn destinations(db: impl PgExecutor<'_>) -> Result<(DateTime<Utc>, Vec<String>), Error> {
    let found = sqlx::query!(
        r#"
        -- expiry::destinations
        with recursive found (name) as (
            (select destination from tailcar_outbox.outbox where enqueued_at <= now() order by 1 limit 1)
            union all
            select (select destination from tailcar_outbox.outbox where enqueued_at <= now() and destination > name order by 1 limit 1)
              from found
             where name is not null
        )
        select now() as "now!", array(select name from found where name is not null) as "names!"
        "#
    );
    let found = found.fetch_one(db).fault_point("expiry::destinations").await?;
    Ok((found.now, found.names))
}

async fn expire(
    db: impl PgExecutor<'_>,
    destination: &str,
    since: Option<DateTime<Utc>>,
    abandoned_before: Option<DateTime<Utc>>,
) -> Result<Batch, Error> {
    let batch = sqlx::query_as!(
        Batch,
        r#"
        -- expiry::expire
        select dead as "dead!: _", resume_at from tailcar_outbox.tailcar_expire_jobs($1, $2, $3)
        "#,
        destination,
        since,
        abandoned_before,
    );
    Ok(batch.fetch_one(db).fault_point("expiry::expire").await?)
}
