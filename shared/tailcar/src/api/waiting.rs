//! Reads the errors of the jobs that are retrying, and the reasons that operators gave for pauses.

use std::collections::BTreeMap;

use chrono::{DateTime, Utc};
use sqlx::PgPool;

use crate::Error;
use crate::fault::FaultPoint;
use crate::monitor::gauges::COUNT_MAX;

/// Retrying jobs of one type whose errors differ only in numbers, ids and mail addresses.
#[derive(Debug)]
pub struct Retrying {
    pub cause: String,
    pub destination: String,
    pub job_type: String,
    pub jobs: i64,
    /// Whether their handlers have asked for the wait.
    pub is_snoozed: bool,
    /// When the next of these jobs is due. It is `None` if they all wait for their turn.
    pub next_attempt_at: Option<DateTime<Utc>>,
    /// One of their errors.
    pub error: Option<String>,
}

/// Groups the retrying jobs of `destinations` by cause, with the most jobs first. Only the jobs that the gauges count are
/// examined.
pub async fn retrying(db: &PgPool, destinations: &[&str]) -> Result<Vec<Retrying>, Error> {
    if destinations.is_empty() {
        return Ok(Vec::new());
    }
    let causes = sqlx::query_file_as!(Retrying, "src/api/retrying.sql", destinations as &[&str], COUNT_MAX);
    Ok(causes.fetch_all(db).fault_point("pipeline::retrying").await?)
}

/// What the operator who last paused each of `destinations` gave as the reason.
pub async fn pause_reasons(db: &PgPool, destinations: &[&str]) -> Result<BTreeMap<String, String>, Error> {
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
