//! Finds a worker on which nearly all recent failures of a destination have happened, while other workers get the same jobs done.

use sqlx::PgExecutor;

use super::{Finding, Kind, RECENT};
use crate::Error;
use crate::api::reason::Context;
use crate::fault::FaultPoint;
use crate::job::JobState;
use crate::monitor::gauges::COUNT_MAX;

/// Of two equal workers, one always has at least half of the failures. These bounds are seldom reached by chance.
const PERCENT_MIN: i64 = 90;
const FAILURES_MIN: i64 = 10;

pub struct FailingWorker {
    destination: String,
    name: String,
    percent: i64,
}

impl FailingWorker {
    /// Reads the failing workers of `destinations`.
    pub async fn read(
        db: impl PgExecutor<'_>,
        mut destinations: Vec<&str>,
        context: &Context,
    ) -> Result<Vec<Self>, Error> {
        destinations
            .retain(|name| context.workers_taking(name).len() > 1 && context.has_succeeded_lately(name));
        if destinations.is_empty() {
            return Ok(Vec::new());
        }
        let workers = sqlx::query_as!(
            Self,
            r#"
            -- pipeline::failing_workers
            select destination as "destination!", ran_on as "name!", percent as "percent!"
              from (select destination, ran_on, count(*) as failures,
                           100 * count(*) / (sum(count(*)) over (partition by destination))::bigint as percent
                      from (select job_id, ran_on
                              from tailcar_outbox.job_failure
                             where failed_at > $2
                             order by failed_at desc
                             limit (select $3::bigint)) as failure
                     -- The limit keeps the planner from reading all jobs for a join.
                     cross join lateral (select destination from tailcar_outbox.job where job_id = failure.job_id limit 1) as job
                     where destination = any($1)
                     group by destination, ran_on) as counted
             where ran_on is not null and failures >= $4 and percent >= $5
            "#,
            &destinations as &[&str],
            context.now - RECENT,
            COUNT_MAX,
            FAILURES_MIN,
            PERCENT_MIN,
        );
        let mut workers = workers.fetch_all(db).fault_point("pipeline::failing_workers").await?;
        workers.retain(|failing| context.rows.workers.live().any(|worker| worker.name() == failing.name));
        Ok(workers)
    }

    /// This is a problem of its own, since the other workers may finish each job at its next attempt, so that none is ever late.
    pub fn finding(&self) -> Finding {
        let Self { destination, name, percent } = self;
        let summary = format!("{percent}% of the recent failures in {destination} were on worker {name}");
        let advice = "Compare its release, settings, disk and network with the other workers, and stop it if they can handle its \
                      load.";
        Finding::new(Kind::FailingWorker, summary, advice).about(destination, JobState::Retrying)
    }
}
