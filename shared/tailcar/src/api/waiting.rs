//! Reads the errors of the jobs that are retrying, what the sleeping ones wait for, and the reasons that operators gave for pauses.

use std::collections::BTreeMap;

use chrono::{DateTime, Utc};
use serde::Serialize;
use sqlx::PgExecutor;
use utoipa::ToSchema;

use crate::Error;
use crate::fault::FaultPoint;
use crate::monitor::gauges::COUNT_MAX;

/// Retrying jobs of one type whose errors differ only in numbers, ids, email addresses, URLs and paths.
#[derive(Debug)]
pub struct Retrying {
    pub cause: String,
    pub destination: String,
    pub job_type: String,
    pub jobs: i64,
    /// Whether these jobs wait because their handler has asked to be called again later, and not because they failed.
    pub is_snoozed: bool,
    /// When the next of these jobs is due. It is `None` if a limit of their group or destination holds all of them back.
    pub next_attempt_at: Option<DateTime<Utc>>,
    /// The last error of one of these jobs, as an example.
    pub error: Option<String>,
}

/// Groups the retrying jobs of `destinations` by cause, with the most jobs first. In a large backlog only the oldest jobs are
/// examined, so that the statement stays quick.
pub async fn retrying(db: impl PgExecutor<'_>, destinations: &[&str]) -> Result<Vec<Retrying>, Error> {
    if destinations.is_empty() {
        return Ok(Vec::new());
    }
    let causes = sqlx::query_file_as!(Retrying, "src/api/retrying.sql", destinations as &[&str], COUNT_MAX);
    Ok(causes.fetch_all(db).fault_point("pipeline::retrying").await?)
}

/// A job that sleeps or waits for a signal.
#[derive(Clone, Debug, Serialize, ToSchema)]
pub struct NextWait {
    #[serde(skip)]
    pub destination: String,
    pub job_id: String,
    pub job_type: String,
    /// It is null if the job only sleeps.
    pub signal: Option<String>,
    pub until: DateTime<Utc>,
}

impl NextWait {
    /// Reads the first such job of each of `destinations`, among the jobs that are counted.
    pub async fn read(db: impl PgExecutor<'_>, destinations: &[&str]) -> Result<Vec<Self>, Error> {
        if destinations.is_empty() {
            return Ok(Vec::new());
        }
        let waits = sqlx::query_as!(
            Self,
            r#"
            -- pipeline::next_waits
            select name as "destination!", job_id, job_type, enqueued_at as until,
                   (select awaits from tailcar_outbox.job_step where job_id = next.job_id) as signal
              from unnest($1::text[]) as name
             cross join lateral (select *
                                   from (select job_id, job_type, status, enqueued_at
                                           from tailcar_outbox.outbox
                                          where destination = name and enqueued_at > now()
                                          order by enqueued_at
                                          limit (select $2::bigint)) as soonest
                                  where status = 'SLEEPING'
                                  limit 1) as next
            "#,
            destinations as &[&str],
            COUNT_MAX,
        );
        Ok(waits.fetch_all(db).fault_point("pipeline::next_waits").await?)
    }
}

/// What the operator who last paused each of `destinations` gave as the reason.
pub async fn pause_reasons(
    db: impl PgExecutor<'_>,
    destinations: &[&str],
) -> Result<BTreeMap<String, String>, Error> {
    if destinations.is_empty() {
        return Ok(BTreeMap::new());
    }
    let reasons = sqlx::query!(
        r#"
        -- pipeline::pause_reasons
        select place as "destination!", why as "why!"
          from unnest($1::text[]) as place
         cross join lateral (select why
                               from tailcar_outbox.operator_action
                              where action = 'PAUSE' and selection ->> 'destination' = place
                              order by action_id desc
                              limit 1) as last
        "#,
        destinations as &[&str],
    );
    let reasons = reasons.fetch_all(db).fault_point("pipeline::pause_reasons").await?;
    Ok(reasons.into_iter().map(|row| (row.destination, row.why)).collect())
}
