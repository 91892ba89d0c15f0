//! Reads the stored triggers, under the lock of their session.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;

use chrono::{DateTime, NaiveDate, Utc};
use sqlx::PgConnection;
use sqlx::types::Json;
use tailcar::fault::FaultPoint;

use super::{Context, TriggerKey, Values};
use crate::config::ExtendedHours;

/// A row of `price_trigger` that is not withdrawn.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Standing {
    pub values: Values,
    /// `None` if an earlier release wrote the row.
    pub context: Option<Context>,
}

/// The triggers that one job is responsible for.
#[derive(Clone, Debug)]
pub struct Scope {
    pub sessions: RangeInclusive<NaiveDate>,
    /// It has the triggers outside those sessions, in place of the ones within.
    pub is_extended: bool,
    /// `until` is exclusive, and `None` is no limit.
    pub since: Option<DateTime<Utc>>,
    pub until: Option<DateTime<Utc>>,
}

pub async fn read_standing(
    tx: &mut PgConnection,
    dataset: &str,
    scope: Scope,
) -> Result<BTreeMap<TriggerKey, Standing>, sqlx::Error> {
    let rows = sqlx::query!(
        r#"
        -- triggers::rows::read_standing
        select symbol, rule, direction, window_start, session_date, reference_window, reference_close, close,
               extended_hours as "extended_hours: ExtendedHours",
               case when context_revision = revision then context end as "context: Json<Context>"
          from price_trigger
         where dataset = $1
           and session_date between $2 and $3
           and window_start >= coalesce($4::timestamptz, '-infinity')
           and window_start < coalesce($5::timestamptz, 'infinity')
           and (extended_hours is not null) = $6
           and withdrawn_at is null
        "#,
        dataset,
        scope.sessions.start(),
        scope.sessions.end(),
        scope.since,
        scope.until,
        scope.is_extended,
    )
    .fetch_all(tx)
    .fault_point("triggers::rows::read_standing")
    .await?;

    let standing = rows.into_iter().filter_map(|row| {
        let key = TriggerKey::read(row.symbol, &row.rule, &row.direction, row.window_start)?;
        let values = Values {
            session: row.session_date,
            extended_hours: row.extended_hours,
            reference_at: row.reference_window,
            reference_close: row.reference_close,
            close: row.close,
        };
        Some((key, Standing { values, context: row.context.map(|context| context.0) }))
    });
    Ok(standing.collect())
}
