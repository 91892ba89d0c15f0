//! The change from the previous close to a move's minute, which tells a rebound from a rise.

use std::slice;

use rust_decimal::Decimal;
use sqlx::PgConnection;

use super::evidence::TriggerEvidence;
use super::relevance::previous_close;
use super::trigger::{Rule, change};
use super::{closes, gather};
use crate::config::Dataset;
use crate::config::calendar::WINDOW;

/// A thinly traded share may have its last bar so long before the close.
const LAST_MINUTES: i32 = 30;

/// `None` if the previous session's close is not stored.
pub(super) async fn read(
    db: &mut PgConnection,
    dataset: &Dataset,
    TriggerEvidence { subject, prices, .. }: &TriggerEvidence,
) -> Result<Option<Decimal>, sqlx::Error> {
    let key = &subject.key;
    if key.rule == Rule::PreviousClose {
        return Ok(Some(prices.change));
    }
    let Some((session, close)) = dataset.session_date(key.at).zip(previous_close(dataset, key.at)) else {
        return Ok(None);
    };
    if key.is_market() {
        return Ok(gather::market(db, dataset, key, close).await?.change());
    }
    let minutes: Vec<_> = (0..LAST_MINUTES).map(|minutes| close - WINDOW * minutes).collect();
    let closes = closes::read(db, &dataset.name, slice::from_ref(&key.symbol), &minutes).await?;
    let split = dataset.triggers.split(&key.symbol, session).unwrap_or(Decimal::ONE);
    let previous = closes.into_values().flatten().next_back().and_then(|last| last.price.checked_div(split));
    Ok(previous.map(|previous| change(previous, prices.crossing.close)))
}
