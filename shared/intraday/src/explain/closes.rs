//! Reads closes by symbol and minute.

use std::collections::BTreeMap;
use std::ops::Range;

use chrono::{DateTime, NaiveDate, Utc};
use rust_decimal::Decimal;
use serde::{Deserialize, Serialize};
use sqlx::{PgConnection, PgExecutor};
use tailcar::fault::FaultPoint;

use crate::config::Dataset;

/// A symbol without bars costs a look-up for each window. So many are a few seconds' work.
const LOOKUPS_MAX: usize = 1_000_000;
/// A session in New York or Seoul.
const WINDOWS_MIN: usize = 391;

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

struct Row {
    symbol: String,
    at: DateTime<Utc>,
    session: NaiveDate,
    price: Decimal,
}

/// Leaves out what a backfill stored, and symbols without a bar in any of `starts`.
pub async fn read(
    tx: &mut PgConnection,
    dataset: &str,
    symbols: &[String],
    starts: &[DateTime<Utc>],
) -> Result<Closes, sqlx::Error> {
    let rows = sqlx::query_as!(
        Row,
        r#"
        -- explain::closes::read
        select asked.symbol as "symbol!", win.window_start as "at!", win.session_date as "session!", bar.close as price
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

    Ok(by_symbol(rows))
}

fn by_symbol(mut rows: Vec<Row>) -> Closes {
    rows.sort_by_key(|row| row.at);
    let mut closes = Closes::new();
    for Row { symbol, at, session, price } in rows {
        closes.entry(symbol).or_default().push(Close { at, session, price });
    }
    closes
}

/// How many windows are searched for a symbol's last close: two weeks' for 250 symbols, and one session's for thousands.
pub fn windows_searched(dataset: &Dataset) -> i64 {
    i64::try_from((LOOKUPS_MAX / dataset.instruments.len().max(1)).max(WINDOWS_MIN)).unwrap_or(i64::MAX)
}

/// The last close of each of `symbols` in `span`; `for_triggers`, the last three that no backfill stored.
///
/// Looks only at the last `windows`, if given, since a symbol without bars costs a look-up for each.
pub async fn last_before(
    db: impl PgExecutor<'_>,
    dataset: &str,
    symbols: &[&str],
    span: Range<DateTime<Utc>>,
    windows: Option<i64>,
    for_triggers: bool,
) -> Result<Closes, sqlx::Error> {
    if symbols.is_empty() {
        return Ok(BTreeMap::new());
    }
    let rows = sqlx::query_as!(
        Row,
        r#"
        -- explain::closes::last_before
        with recent as (
            select array(select window_start
                           from tailcar_outbox.collection_window
                          where dataset = $1 and window_start >= $3 and window_start < $4 and not ($6 and backfilled)
                          order by window_start desc
                          limit $5) as starts
        )
        select asked.symbol as "symbol!", newest.window_start as "at!", newest.close as "price!",
               (select session_date
                  from tailcar_outbox.collection_window
                 where dataset = $1 and window_start = newest.window_start) as "session!"
          from recent
         cross join unnest($2::text[]) as asked (symbol)
         cross join lateral (select win.window_start, bar.close
                               from unnest(starts) with ordinality as win (window_start, place)
                              -- "offset 0" makes the planner look up each bar, and stop at the limit.
                              cross join lateral (select close
                                                    from price_bar
                                                   where dataset = $1 and window_start = win.window_start
                                                     and symbol = asked.symbol and not ($6 and from_backfill)
                                                  offset 0) as bar
                              order by place
                              limit case when $6 then 3 else 1 end) as newest
        "#,
        dataset,
        symbols as &[&str],
        span.start,
        span.end,
        windows,
        for_triggers,
    )
    .fetch_all(db)
    .fault_point("explain::closes::last_before")
    .await?;
    Ok(by_symbol(rows))
}
