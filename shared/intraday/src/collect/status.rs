//! The last fetch of each source for the present: whether the next one is due, and whether the source fails or is stale.

use std::collections::HashMap;

use chrono::{DateTime, Utc};
use sqlx::PgPool;
use tailcar::fault::FaultPoint;

use super::plan::slot;
use crate::config::InputSource;
use crate::input::error::{InputError, InputErrors, Severity};
use crate::input::printable::printable;

/// A row of `source_status`, which explains each field.
#[derive(Clone, Debug)]
pub(super) struct Status {
    pub source: String,
    pub asked_at: DateTime<Utc>,
    pub newest_at: DateTime<Utc>,
    pub failure: Option<String>,
    pub warning: Option<String>,
    pub next_batch: i32,
}

/// By source. Empty in a run by hand, which asks every source.
#[derive(Default)]
pub(crate) struct Statuses(HashMap<String, Status>);

impl Statuses {
    pub(crate) async fn read(db: &PgPool, dataset: &str) -> Result<Self, sqlx::Error> {
        let rows = sqlx::query_as!(
            Status,
            r#"
            -- status::read
            select source, asked_at, newest_at, failure, next_batch, warning
              from source_status
             where dataset = $1
            "#,
            dataset,
        )
        .fetch_all(db)
        .fault_point("status::read")
        .await?;
        Ok(Self(rows.into_iter().map(|status| (status.source.clone(), status)).collect()))
    }

    pub(super) fn get(&self, source: &InputSource) -> Option<&Status> {
        self.0.get(&source.name)
    }

    pub(crate) fn is_failing(&self, source: &InputSource) -> bool {
        self.get(source).is_some_and(|status| status.failure.is_some())
    }

    pub(super) fn is_due(&self, source: &InputSource, now: DateTime<Utc>) -> bool {
        let minutes = usize::try_from(source.pace.interval.num_minutes()).unwrap_or(1);
        minutes == 1
            || self.get(source).is_none_or(|last| slot(last.asked_at, minutes, 0) != slot(now, minutes, 0))
    }

    /// The time of the newest bar or item of `source` so far, given that of this fetch.
    pub(super) fn newest(
        &self,
        source: &InputSource,
        fetched: Option<DateTime<Utc>>,
    ) -> Option<DateTime<Utc>> {
        self.get(source).map(|last| last.newest_at).max(fetched)
    }

    /// Stores the status of a fetch. Of two runs that overlap either may win: the next fetch replaces it.
    pub(super) async fn write(
        &mut self,
        db: &PgPool,
        dataset: &str,
        status: Status,
    ) -> Result<(), sqlx::Error> {
        sqlx::query!(
            r#"
            -- status::write
            insert into source_status (dataset, source, asked_at, newest_at, failure, next_batch, warning)
            values ($1, $2, $3, $4, $5, $6, $7)
                on conflict (dataset, source) do update
               set asked_at = $3, newest_at = $4, failure = $5, next_batch = $6, warning = $7
            "#,
            dataset,
            status.source,
            status.asked_at,
            status.newest_at,
            status.failure,
            status.next_batch,
            status.warning,
        )
        .execute(db)
        .fault_point("status::write")
        .await?;
        self.0.insert(status.source.clone(), status);
        Ok(())
    }
}

/// Why a fetch of `source` with these `errors` failed. Makes sure that they have an error of the whole source, since only
/// those are logged.
pub(super) fn failure(source: &InputSource, errors: &mut InputErrors) -> String {
    match errors.kept.first() {
        Some(worst) if worst.severity == Severity::SourceFailed => printable(&worst.message),
        worst => {
            let example = worst.map_or_default(|worst| format!(", such as {worst}"));
            let message = printable(&format!("has documents that cannot be read{example}"));
            errors.push(InputError::of_source(Severity::SourceFailed, &source.name, message.clone()));
            message
        }
    }
}
