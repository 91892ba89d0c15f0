//! Price moves, each with its explanation and the evidence for it.

use std::fmt::Write;

use axum::response::Response;
use chrono::{DateTime, Utc};
use futures::{TryStreamExt, future};
use rust_decimal::Decimal;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use sqlx::PgPool;
use tailcar::api::Problem;
use tailcar::fault::FaultPoint;
use utoipa::{IntoParams, ToSchema};

use super::answer::{Answer, BYTES_MAX, Entry, Needs, dataset};
use super::asked::{Asked, Position, Span, Wanted};
use super::sources;
use crate::config::{Dataset, ExtendedHours};
use crate::explain::compose::ExplanationVerdict;
use crate::explain::relevance::Period;

#[derive(Debug, Default, Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
pub struct TriggerFilter {
    pub symbol: Option<String>,
    /// Only those with this explanation.
    #[param(inline)]
    pub verdict: Option<ExplanationVerdict>,
}

/// A sharp move of a price.
#[derive(Clone, Debug, Serialize, ToSchema)]
pub struct Trigger {
    /// `*` is the whole market, whose prices are an index from 100.
    pub symbol: String,
    /// `THIRTY_MINUTES`, `SESSION_OPEN` or `PREVIOUS_CLOSE`: what the price is compared with.
    pub rule: String,
    pub direction: String,
    /// The minute in which the price crossed the threshold.
    pub window_start: DateTime<Utc>,
    /// Missing if that minute is in the session.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(inline)]
    pub extended_hours: Option<ExtendedHours>,
    pub close: Decimal,
    pub reference_window: DateTime<Utc>,
    pub reference_close: Decimal,
    /// A signed fraction: 0.01 is one per cent up.
    #[serde(rename = "move")]
    pub change: Decimal,
    /// `NEWS`, `MARKET_MOVE` or `NO_CAUSE_FOUND`; null, like the next two, until its job is done.
    pub verdict: Option<String>,
    /// Cites the evidence by its numbers.
    pub explanation: Option<String>,
    pub evidence: Option<Value>,
}

impl Entry for Trigger {
    fn position(&self) -> Position {
        Position { at: self.window_start, key: format!("{} {} {}", self.symbol, self.rule, self.direction) }
    }
}

/// Sharp moves with their explanations.
#[utoipa::path(get, path = "/v1/triggers", tag = "market", params(Span, TriggerFilter), responses((status = 200, body = Answer<Trigger>)))]
pub async fn list(asked: Asked<TriggerFilter>) -> Result<Response, Problem> {
    let triggers = read(&asked.db, dataset(&asked.config, &asked.wanted.dataset)?, &asked.wanted);
    asked.answer(Needs::BarsAndReferences(asked.wanted.filter.symbol.as_deref()), triggers).await
}

/// An explanation ends with the sources that were not read for it. That is not stored, since it ends without any new headline.
pub async fn read(
    db: &PgPool,
    dataset: &Dataset,
    wanted: &Wanted<TriggerFilter>,
) -> Result<Vec<Trigger>, sqlx::Error> {
    let mut triggers = stored(db, wanted).await?;
    for (source, read_until) in sources::unread(db, dataset).await? {
        for Trigger { explanation, window_start, .. } in &mut triggers {
            let is_unread = read_until < Some(Period::around(dataset, *window_start).published.end);
            if let Some(text) = explanation.as_mut().filter(|_| is_unread) {
                let _ = write!(
                    text,
                    "\nNews may be missing: the source \"{source}\" fails, and was not read for all of this time."
                );
            }
        }
    }
    Ok(triggers)
}

/// Stops after the first trigger that no longer fits into a response: a thousand long explanations would not fit into memory.
async fn stored(db: &PgPool, wanted: &Wanted<TriggerFilter>) -> Result<Vec<Trigger>, sqlx::Error> {
    let (mut bytes, mut count) = (0, 0);
    sqlx::query_as!(
        Trigger,
        r#"
        -- pages::triggers::read
        select symbol, rule, direction, window_start, price_trigger.close, reference_window, reference_close,
               extended_hours as "extended_hours: ExtendedHours",
               price_trigger.move as change, verdict as "verdict?", body as "explanation?", evidence as "evidence?"
          from price_trigger
          left join explanation using (dataset, symbol, rule, direction, window_start)
         where dataset = $1
           -- Anywhere on earth; for the index.
           and session_date between ($2::timestamptz at time zone 'UTC')::date - 1
                                and ($4::timestamptz at time zone 'UTC')::date + 1
           and (window_start, symbol || ' ' || rule || ' ' || direction) > ($2, $3)
           and window_start < $4
           and withdrawn_at is null
           and ($5::text is null or symbol = $5)
           and ($6::text is null or verdict = $6)
         order by window_start, symbol || ' ' || rule || ' ' || direction
         limit $7
        "#,
        wanted.dataset,
        wanted.after.at,
        wanted.after.key,
        wanted.to,
        wanted.filter.symbol,
        wanted.filter.verdict.map(ExplanationVerdict::as_str),
        wanted.count,
    )
    .fetch(db)
    .try_take_while(|trigger| {
        let had_room = bytes <= BYTES_MAX || count == 1;
        (bytes, count) = (bytes + trigger.bytes(), count + 1);
        future::ok(had_room)
    })
    .try_collect()
    .fault_point("pages::triggers::read")
    .await
}
