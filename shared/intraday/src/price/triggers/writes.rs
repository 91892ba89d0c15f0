//! Makes the stored triggers equal to those that follow from the bars, with one statement for each kind of change.
//!
//! The caller holds the session's lock. Explain jobs lock one trigger each, so the order of the rows does not matter.

use std::collections::BTreeMap;

use chrono::{DateTime, Utc};
use rust_decimal::Decimal;
use serde::Serialize;
use sqlx::PgConnection;
use sqlx::types::Json;
use tailcar::WindowRef;
use tailcar::fault::FaultPoint;

use super::rows::Standing;
use super::scan::Triggers;
use super::{Context, TriggerKey, Values};
use crate::explain::Subject;

#[derive(Debug, Default)]
pub struct Written {
    /// These are new, are back, or have other prices. They have a new revision and no explanation.
    pub replaced: Vec<Subject>,
    /// These have another context. They keep their explanation until it is revised.
    pub amended: Vec<Subject>,
    pub withdrawn: Vec<TriggerKey>,
}

#[derive(Serialize)]
struct Row<'a> {
    #[serde(flatten)]
    key: &'a TriggerKey,
    #[serde(flatten)]
    values: &'a Values,
    r#move: Decimal,
    context: &'a Context,
}

struct Returned {
    symbol: String,
    rule: String,
    direction: String,
    window_start: DateTime<Utc>,
    revision: i32,
}

/// `cause` is the window whose job writes.
pub async fn write(
    tx: &mut PgConnection,
    dataset: &str,
    cause: &WindowRef,
    found: &Triggers,
    standing: &BTreeMap<TriggerKey, Standing>,
) -> Result<Written, sqlx::Error> {
    let (mut to_replace, mut to_amend) = (Vec::new(), Vec::new());
    for (key, (values, context)) in found {
        let row = Row { key, values, r#move: values.r#move(), context };
        match standing.get(key).filter(|stored| stored.values == *values) {
            None => to_replace.push(row),
            Some(stored) if stored.context.as_ref() != Some(context) => to_amend.push(row),
            Some(_) => {}
        }
    }
    let withdrawn: Vec<_> = standing.keys().filter(|key| !found.contains_key(key)).cloned().collect();
    if to_replace.is_empty() && to_amend.is_empty() && withdrawn.is_empty() {
        return Ok(Written::default());
    }
    let replaced = subjects(dataset, upsert(tx, dataset, cause, &to_replace).await?);
    let amended = subjects(dataset, amend(tx, dataset, &to_amend).await?);
    withdraw(tx, dataset, &withdrawn).await?;
    let outdated =
        to_replace.iter().map(|row| row.key).filter(|key| standing.contains_key(key)).chain(&withdrawn);
    remove_explanations(tx, dataset, &outdated.collect::<Vec<_>>()).await?;
    Ok(Written { replaced, amended, withdrawn })
}

fn subjects(dataset: &str, rows: Vec<Returned>) -> Vec<Subject> {
    let subject = |row: Returned| {
        let key = TriggerKey::read(row.symbol, &row.rule, &row.direction, row.window_start)?;
        Some(Subject { dataset: dataset.to_owned(), key, revision: row.revision })
    };
    rows.into_iter().filter_map(subject).collect()
}

async fn upsert(
    tx: &mut PgConnection,
    dataset: &str,
    cause: &WindowRef,
    rows: &[Row<'_>],
) -> Result<Vec<Returned>, sqlx::Error> {
    sqlx::query_as!(
        Returned,
        r#"
        -- triggers::writes::upsert
        insert into price_trigger as known
               (dataset, symbol, rule, direction, window_start, session_date, reference_window, reference_close,
                close, move, context, extended_hours, context_revision, cause_window_start, cause_window_generation)
        select $1, found.*, 1, $3, $4
          from jsonb_to_recordset($2) as found (symbol text, rule text, direction text, window_start timestamptz,
                   session date, reference_at timestamptz, reference_close numeric, close numeric, move numeric, context jsonb,
                   extended_hours text)
            on conflict (dataset, symbol, rule, direction, window_start) do update
           set revision                = known.revision + 1,
               session_date            = excluded.session_date,
               extended_hours          = excluded.extended_hours,
               reference_window        = excluded.reference_window,
               reference_close         = excluded.reference_close,
               close                   = excluded.close,
               move                    = excluded.move,
               context                 = excluded.context,
               context_revision        = known.revision + 1,
               cause_window_start      = excluded.cause_window_start,
               cause_window_generation = excluded.cause_window_generation,
               withdrawn_at            = null
        returning symbol, rule, direction, window_start, revision
        "#,
        dataset,
        Json(rows) as _,
        cause.start,
        cause.generation,
    )
    .fetch_all(tx)
    .fault_point("triggers::writes::upsert")
    .await
}

async fn amend(tx: &mut PgConnection, dataset: &str, rows: &[Row<'_>]) -> Result<Vec<Returned>, sqlx::Error> {
    sqlx::query_as!(
        Returned,
        r#"
        -- triggers::writes::amend
        update price_trigger as known
           set context = found.context, context_revision = revision
          from jsonb_to_recordset($2) as found (symbol text, rule text, direction text, window_start timestamptz, context jsonb)
         where (dataset, known.symbol, known.rule, known.direction, known.window_start)
               = ($1, found.symbol, found.rule, found.direction, found.window_start)
           and withdrawn_at is null
        returning known.symbol, known.rule, known.direction, known.window_start, revision
        "#,
        dataset,
        Json(rows) as _,
    )
    .fetch_all(tx)
    .fault_point("triggers::writes::amend")
    .await
}

async fn withdraw(tx: &mut PgConnection, dataset: &str, keys: &[TriggerKey]) -> Result<(), sqlx::Error> {
    sqlx::query!(
        r#"
        -- triggers::writes::withdraw
        update price_trigger as known
           set withdrawn_at = clock_timestamp()
          from jsonb_to_recordset($2) as gone (symbol text, rule text, direction text, window_start timestamptz)
         where (dataset, known.symbol, known.rule, known.direction, known.window_start)
               = ($1, gone.symbol, gone.rule, gone.direction, gone.window_start)
           and withdrawn_at is null
        "#,
        dataset,
        Json(keys) as _,
    )
    .execute(tx)
    .fault_point("triggers::writes::withdraw")
    .await?;
    Ok(())
}

/// A statement of its own, so that it sees what an explain job wrote while we waited for its trigger.
async fn remove_explanations(
    tx: &mut PgConnection,
    dataset: &str,
    keys: &[&TriggerKey],
) -> Result<(), sqlx::Error> {
    sqlx::query!(
        r#"
        -- triggers::writes::remove_explanations
        delete from explanation as known
         using jsonb_to_recordset($2) as gone (symbol text, rule text, direction text, window_start timestamptz)
         where (dataset, known.symbol, known.rule, known.direction, known.window_start)
               = ($1, gone.symbol, gone.rule, gone.direction, gone.window_start)
        "#,
        dataset,
        Json(keys) as _,
    )
    .execute(tx)
    .fault_point("triggers::writes::remove_explanations")
    .await?;
    Ok(())
}
