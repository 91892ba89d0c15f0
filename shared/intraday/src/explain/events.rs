//! Publishes each explanation, revision and withdrawal in the transaction that writes it. `docs/market.md` has the body.

use serde_json::{Value, json};
use sqlx::PgConnection;
use tailcar::fault::FaultPoint;
use tailcar::{Error, NewEvent};

use super::compose::Explanation;
use super::trigger::{TriggerKey, Values};
use crate::config::Dataset;

const VERSION: u32 = 1;

pub(super) async fn explained(
    tx: &mut PgConnection,
    dataset: &Dataset,
    key: &TriggerKey,
    values: &Values,
    explanation: &Explanation,
) -> Result<(), Error> {
    let mut details = json!({
        "close": values.close,
        "reference_window": values.reference_at,
        "reference_close": values.reference_close,
        "move": values.r#move(),
        "verdict": explanation.verdict.as_str(),
        "explanation": explanation.text,
        "evidence": explanation.evidence,
    });
    if let Some(hours) = values.extended_hours {
        details["extended_hours"] = json!(hours);
    }
    publish(tx, dataset, key, Some(details)).await
}

/// Publishes nothing about a trigger that receivers have not heard of.
pub async fn withdrawn(tx: &mut PgConnection, dataset: &Dataset, key: &TriggerKey) -> Result<(), Error> {
    publish(tx, dataset, key, None).await
}

/// The caller has locked the trigger's row, so its events are numbered in the order of their commits.
async fn publish(
    tx: &mut PgConnection,
    dataset: &Dataset,
    key: &TriggerKey,
    details: Option<Value>,
) -> Result<(), Error> {
    let Some(queue) = &dataset.triggers.publish_to else { return Ok(()) };
    let numbered = sqlx::query!(
        r#"
        -- explain::events::number
        update price_trigger as trigger
           set event_count = trigger.event_count + 1,
               announced   = $6
          from price_trigger as former
         where (trigger.dataset, trigger.symbol, trigger.rule, trigger.direction, trigger.window_start) = ($1, $2, $3, $4, $5)
           and (former.dataset, former.symbol, former.rule, former.direction, former.window_start) = ($1, $2, $3, $4, $5)
           and (former.announced or $6)
        returning trigger.event_count as sequence, former.announced as was_announced
        "#,
        dataset.name,
        key.symbol,
        key.rule.as_str(),
        key.direction.as_str(),
        key.at,
        details.is_some(),
    )
    .fetch_optional(&mut *tx)
    .fault_point("explain::events::number")
    .await?;
    // Nobody has heard of the trigger that is withdrawn.
    let Some(numbered) = numbered else { return Ok(()) };
    let kind = match details {
        None => "WITHDRAWN",
        Some(_) if numbered.was_announced => "REVISED",
        Some(_) => "EXPLAINED",
    };
    let id = key.id(&dataset.name);
    let mut trigger = json!(key);
    if let (Value::Object(trigger), Some(Value::Object(details))) = (&mut trigger, details) {
        trigger.extend(details);
    }
    let body = json!({
        "version": VERSION,
        "type": kind,
        "trigger_id": id,
        "sequence": numbered.sequence,
        "dataset": dataset.name,
        "trigger": trigger,
    });
    let event = NewEvent {
        destination: queue.clone(),
        // JSON allows these two characters unescaped, and SQS does not.
        body: body.to_string().replace('\u{fffe}', "\\ufffe").replace('\u{ffff}', "\\uffff"),
        attributes: [("type".to_owned(), kind.to_owned())].into(),
        ordering_key: queue.strip_suffix(".fifo").map(|_| id),
        id: None,
    };
    tailcar::publish(tx, &event).await.map(drop)
}
