//! Reads closes by symbol and minute.

use std::collections::BTreeMap;

use chrono::{DateTime, NaiveDate, Utc};
use rust_decimal::Decimal;
use serde::{Deserialize, Serialize};
use sqlx::PgConnection;
use tailcar::FaultPoint;

/// The close of one symbol in one window.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Close {
    /// The window's start.
    #[serde(with = "chrono::serde::ts_seconds")]
    pub at: DateTime<Utc>,
    /// The trading day the window belongs to.
    pub session: NaiveDate,
    /// The last price of the window; positive.
    pub price: Decimal,
}

/// The closes of each symbol, oldest first, one per window.
pub type Closes = BTreeMap<String, Vec<Close>>;

/// Leaves out what a backfill stored, and symbols without a bar in any of `starts`.
pub async fn read(
    tx: &mut PgConnection,
    dataset: &str,
    symbols: &[String],
    starts: &[DateTime<Utc>],
) -> Result<Closes, sqlx::Error> {
    let rows = sqlx::query!(
        r#"
        -- explain::closes::read
        select asked.symbol as "symbol!", win.window_start as "window_start!", win.session_date as "session_date!",
               bar.close
          from tailcar_outbox.collection_window as win
         cross join unnest($2::text[]) as asked (symbol)
          -- "offset 0" makes the planner look up each bar, where a join may read all symbols of a window.
         cross join lateral (select close
                               from price_bar
                              where dataset = $1 and window_start = win.window_start and symbol = asked.symbol
                                and not from_backfill
                             offset 0) as bar
         where win.dataset = $1
           and win.window_start = any ($3)
           and not win.backfilled
        "#,
        dataset,
        symbols,
        starts,
    )
    .fetch_all(tx)
    .fault_point("explain::closes::read")
    .await?;

    let mut closes = Closes::new();
    for row in rows {
        let close = Close { at: row.window_start, session: row.session_date, price: row.close };
        closes.entry(row.symbol).or_default().push(close);
    }
    for closes in closes.values_mut() {
        closes.sort_by_key(|close| close.at);
    }
    Ok(closes)
}
