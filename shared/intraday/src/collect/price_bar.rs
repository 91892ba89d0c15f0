//! The bars of each window's current generation, with the digits their source wrote.

use std::collections::BTreeMap;

use chrono::{DateTime, Utc};
use sqlx::{PgConnection, PgExecutor};
use tailcar::fault::FaultPoint;

use super::column;
use crate::input::bars::{Bar, Minute};

pub(super) struct StoredBar {
    pub bar: Bar,
    /// How often its values have changed.
    pub corrections: i16,
    /// The position of its source in the configuration, if that is known.
    pub source_rank: Option<i16>,
    /// Triggers ignore it, although they use its window.
    pub from_backfill: bool,
}

/// The difference between two generations of a window.
#[derive(Default)]
pub(super) struct Changes {
    /// New bars, and those with new values.
    pub written: Vec<StoredBar>,
    pub removed: Vec<String>,
}

impl Changes {
    pub(super) fn is_empty(&self) -> bool {
        self.written.is_empty() && self.removed.is_empty()
    }

    pub(super) fn applied_to(&self, mut minute: Minute) -> Minute {
        for symbol in &self.removed {
            minute.remove(symbol);
        }
        minute.extend(self.written.iter().map(|one| (one.bar.symbol.clone(), one.bar.clone())));
        minute
    }

    /// Run it in the transaction that opened or corrected the window, which holds the lock on the window's row.
    pub(super) async fn write(
        &self,
        tx: &mut PgConnection,
        dataset: &str,
        start: DateTime<Utc>,
    ) -> Result<(), sqlx::Error> {
        let changed = self.written.iter().filter(|one| one.corrections > 0).map(|one| &one.bar.symbol);
        let outdated: Vec<&str> = changed.chain(&self.removed).map(String::as_str).collect();
        if !outdated.is_empty() {
            sqlx::query!(
                r#"
                -- price_bar::remove
                delete from price_bar where dataset = $1 and window_start = $2 and symbol = any($3)
                "#,
                dataset,
                start,
                &outdated as &[&str],
            )
            .execute(&mut *tx)
            .fault_point("price_bar::remove")
            .await?;
        }
        insert(tx, dataset, start, &self.written).await
    }
}

/// Returns no bars if the window does not exist.
pub async fn read(
    db: impl PgExecutor<'_>,
    dataset: &str,
    start: DateTime<Utc>,
) -> Result<Minute, sqlx::Error> {
    let stored = read_stored(db, dataset, start, None).await?;
    Ok(stored.into_iter().map(|(symbol, one)| (symbol, one.bar)).collect())
}

/// The bars of `symbols`, or of all.
pub(super) async fn read_stored(
    db: impl PgExecutor<'_>,
    dataset: &str,
    start: DateTime<Utc>,
    symbols: Option<&[&str]>,
) -> Result<BTreeMap<String, StoredBar>, sqlx::Error> {
    let rows = sqlx::query!(
        r#"
        -- price_bar::read
        with minute as not materialized (
            select * from price_bar where dataset = $1 and window_start = $2
        )
        select symbol as "symbol!", open as "open!", high as "high!", low as "low!", close as "close!", volume as "volume!",
               volume_missing as "volume_missing!", corrections as "corrections!", source_rank,
               from_backfill as "from_backfill!"
          from (select * from minute where $3::text[] is null
                union all
                -- The statistics never know the newest minutes. Without "offset 0" the planner reads them whole.
                select found.*
                  from unnest($3) as wanted (symbol)
                 cross join lateral (select * from minute where symbol = wanted.symbol offset 0) as found) as bar
        "#,
        dataset,
        start,
        symbols as Option<&[&str]>,
    )
    .fetch_all(db)
    .fault_point("price_bar::read")
    .await?;
    let bars = rows.into_iter().map(|row| {
        let bar = Bar {
            symbol: row.symbol.clone(),
            open: row.open,
            high: row.high,
            low: row.low,
            close: row.close,
            volume: row.volume,
            volume_missing: row.volume_missing,
        };
        let (corrections, source_rank, from_backfill) = (row.corrections, row.source_rank, row.from_backfill);
        (row.symbol, StoredBar { bar, corrections, source_rank, from_backfill })
    });
    Ok(bars.collect())
}

/// The window must not have bars of their symbols.
async fn insert(
    tx: &mut PgConnection,
    dataset: &str,
    start: DateTime<Utc>,
    bars: &[StoredBar],
) -> Result<(), sqlx::Error> {
    if bars.is_empty() {
        return Ok(());
    }
    sqlx::query!(
        r#"
        -- price_bar::insert
        -- This tells the price job that the window's count of bars includes some that it ignores.
        with marked as (
            insert into backfilled_window (dataset, window_start) select $1, $2 where true = any ($12::boolean[]) on conflict do nothing
        )
        insert into price_bar (dataset, window_start, symbol, open, high, low, close, volume, volume_missing, corrections,
                               source_rank, from_backfill)
        select $1, $2, bar.*
          from unnest($3::text[], $4::numeric[], $5::numeric[], $6::numeric[], $7::numeric[], $8::numeric[],
                      $9::boolean[], $10::smallint[], $11::smallint[], $12::boolean[]) as bar (symbol)
         order by symbol
        "#,
        dataset,
        start,
        &column(bars, |one| one.bar.symbol.as_str()) as &[&str],
        &column(bars, |one| one.bar.open),
        &column(bars, |one| one.bar.high),
        &column(bars, |one| one.bar.low),
        &column(bars, |one| one.bar.close),
        &column(bars, |one| one.bar.volume),
        &column(bars, |one| one.bar.volume_missing),
        &column(bars, |one| one.corrections),
        &column(bars, |one| one.source_rank) as &[Option<i16>],
        &column(bars, |one| one.from_backfill),
    )
    .execute(tx)
    .fault_point("price_bar::insert")
    .await?;
    Ok(())
}
