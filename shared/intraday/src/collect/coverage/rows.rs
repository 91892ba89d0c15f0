//! The rows of `bar_coverage`.
//!
//! Gaps are added and subtracted, never replaced, so runs that overlap lose none of each other's. The writes are upserts
//! although their rows exist: an upsert locks in the order given, and uses the index whatever the statistics say.

use std::collections::HashMap;
use std::ops::{Bound, Range};

use chrono::{DateTime, Utc};
use sqlx::PgPool;
use tailcar::fault::FaultPoint;

use super::{Coverage, Minutes, Progress};
use crate::collect::column;
use crate::config::{Dataset, InputSource};

/// A change to one row.
pub(super) struct Change<'d> {
    pub source: &'d str,
    pub symbol: &'d str,
    pub minutes: Minutes,
    pub progress: Progress,
}

/// The coverage of each instrument of `dataset` at `source`, in their order, with the gaps in `span`.
///
/// An instrument that is new joins at `joins_at`. Its earlier gaps are read only `with_history`.
pub(super) async fn load(
    db: &PgPool,
    dataset: &Dataset,
    source: &InputSource,
    span: &Range<DateTime<Utc>>,
    joins_at: DateTime<Utc>,
    with_history: bool,
) -> Result<Vec<Coverage>, sqlx::Error> {
    let symbols = dataset.instruments.iter().map(|instrument| instrument.symbol.as_str());
    let mut rows = read(db, &dataset.name, &source.name, span, with_history).await?;
    let new: Vec<&str> = symbols.clone().filter(|symbol| !rows.contains_key(*symbol)).collect();
    if !new.is_empty() {
        enrol(db, &dataset.name, source, &new, joins_at).await?;
        rows = read(db, &dataset.name, &source.name, span, with_history).await?;
    }
    Ok(symbols.map(|symbol| rows.remove(symbol).unwrap_or_default()).collect())
}

async fn read(
    db: &PgPool,
    dataset: &str,
    source: &str,
    span: &Range<DateTime<Utc>>,
    with_history: bool,
) -> Result<HashMap<String, Coverage>, sqlx::Error> {
    let rows = sqlx::query!(
        r#"
        -- coverage::read
        select symbol, asked_at, checked_at, final_until, batch_max,
               array(select unnest(gaps * multirange(tstzrange($3, $4)
                                                     * tstzrange(case when not $5 then since end, null)))) as "gaps!"
          from bar_coverage
         where dataset = $1 and source = $2
        "#,
        dataset,
        source,
        span.start,
        span.end,
        with_history,
    )
    .fetch_all(db)
    .fault_point("coverage::read")
    .await?;
    let rows = rows.into_iter().map(|row| {
        let gaps = row.gaps.into_iter().filter_map(|gap| match (gap.start, gap.end) {
            (Bound::Included(start), Bound::Excluded(end)) => Some(start..end),
            _ => None,
        });
        let progress = Progress {
            asked_at: row.asked_at,
            checked_at: row.checked_at,
            final_until: row.final_until,
            batch_max: row.batch_max.and_then(|most| most.try_into().ok()),
        };
        (row.symbol, Coverage { gaps: Minutes(gaps.collect()), progress })
    });
    Ok(rows.collect())
}

/// A new source inherits the gaps of the others, since it may replace one. An instrument that is added to a running
/// dataset lacks all windows so far, unless the source brings every symbol without being asked.
async fn enrol(
    db: &PgPool,
    dataset: &str,
    source: &InputSource,
    symbols: &[&str],
    joins_at: DateTime<Utc>,
) -> Result<(), sqlx::Error> {
    sqlx::query!(
        r#"
        -- coverage::enrol
        with unasked as materialized (
            select multirange(tstzrange(null, max(window_start) + interval '1 minute')) as gaps, $4::timestamptz as since
              from tailcar_outbox.collection_window
             where dataset = $1 and $5 and exists (select from bar_coverage where dataset = $1)
            having max(window_start) is not null
        )
        insert into bar_coverage (dataset, symbol, source, gaps, since)
        select $1, new.symbol, $2, coalesce(known.gaps, unasked.gaps, '{}'), coalesce(known.since, unasked.since, '-infinity')
          from unnest($3::text[]) as new (symbol)
         cross join lateral (select range_agg(gap) as gaps, min(since) as since
                               from bar_coverage
                               left join unnest(gaps) as gap on true
                              where dataset = $1 and symbol = new.symbol) as known
          left join unasked on known.since is null
         order by new.symbol collate "C"
            on conflict do nothing
        "#,
        dataset,
        source.name,
        symbols as &[&str],
        joins_at,
        source.batch_size().is_some(),
    )
    .execute(db)
    .fault_point("coverage::enrol")
    .await?;
    Ok(())
}

/// Adds the minutes of each change to the gaps. A row without `final_until` takes that of the change: there the schedule began.
pub(super) async fn add_gaps(db: &PgPool, dataset: &str, changes: &[Change<'_>]) -> Result<(), sqlx::Error> {
    if changes.is_empty() {
        return Ok(());
    }
    sqlx::query!(
        r#"
        -- coverage::add_gaps
        insert into bar_coverage as stored (dataset, symbol, source, gaps, final_until)
        select $1, symbol, source, minutes::tstzmultirange, final_until
          from unnest($2::text[], $3::text[], $4::text[], $5::timestamptz[]) as change (symbol, source, minutes, final_until)
         order by symbol collate "C", source collate "C"
            on conflict (dataset, symbol, source) do update
           set gaps        = stored.gaps + excluded.gaps,
               final_until = coalesce(stored.final_until, excluded.final_until)
         where not stored.gaps @> excluded.gaps
        "#,
        dataset,
        &column(changes, |change| change.symbol) as &[&str],
        &column(changes, |change| change.source) as &[&str],
        &column(changes, |change| change.minutes.to_string()),
        &column(changes, |change| change.progress.final_until) as &[Option<DateTime<Utc>>],
    )
    .execute(db)
    .fault_point("coverage::add_gaps")
    .await?;
    Ok(())
}

/// Removes the minutes of each change from the gaps, and stores its progress.
pub(super) async fn advance(db: &PgPool, dataset: &str, changes: &[Change<'_>]) -> Result<(), sqlx::Error> {
    if changes.is_empty() {
        return Ok(());
    }
    sqlx::query!(
        r#"
        -- coverage::advance
        insert into bar_coverage as stored (dataset, symbol, source, gaps, asked_at, checked_at, final_until, batch_max)
        select $1, symbol, source, minutes::tstzmultirange, asked_at, checked_at, final_until, batch_max
          from unnest($2::text[], $3::text[], $4::text[], $5::timestamptz[], $6::timestamptz[], $7::timestamptz[], $8::integer[])
               as change (symbol, source, minutes, asked_at, checked_at, final_until, batch_max)
         order by symbol collate "C", source collate "C"
            on conflict (dataset, symbol, source) do update
           set gaps        = stored.gaps - excluded.gaps,
               asked_at    = excluded.asked_at,
               checked_at  = excluded.checked_at,
               final_until = excluded.final_until,
               batch_max   = excluded.batch_max
        "#,
        dataset,
        &column(changes, |change| change.symbol) as &[&str],
        &column(changes, |change| change.source) as &[&str],
        &column(changes, |change| change.minutes.to_string()),
        &column(changes, |change| change.progress.asked_at) as &[Option<DateTime<Utc>>],
        &column(changes, |change| change.progress.checked_at) as &[Option<DateTime<Utc>>],
        &column(changes, |change| change.progress.final_until) as &[Option<DateTime<Utc>>],
        &column(changes, |change| i32::try_from(change.progress.batch_max?).ok()) as &[Option<i32>],
    )
    .execute(db)
    .fault_point("coverage::advance")
    .await?;
    Ok(())
}
