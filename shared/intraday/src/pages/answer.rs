//! Answers with a list, and says whether it is final.
//!
//! The `ETag` is a digest of the entries and of `complete`. So it changes when a correction changes the data or when the
//! last job of the span ends, and at no other time.

use std::ops::Range;

use axum::Json;
use axum::http::StatusCode;
use axum::http::header::ETAG;
use axum::response::{IntoResponse, Response};
use chrono::{DateTime, TimeDelta, Utc};
use serde::Serialize;
use sqlx::PgPool;
use tailcar::api::Problem;
use tailcar::fault::FaultPoint;
use tailcar::job::identity::sha256_hex;
use utoipa::ToSchema;

use super::asked::{Asked, Position};
use super::sources;
use crate::config::calendar::{WINDOW, floor};
use crate::config::{Config, Dataset};
use crate::explain::relevance::{AFTER, Period};
use crate::input::error::quoted;
use crate::instant;
use crate::job_types;
use crate::price::triggers::scan::LEAD_IN;

/// How many open jobs of each destination are read at most, oldest first, so that a backlog slows no answer.
const OPEN_MAX: i64 = 300;

/// The most bytes of entries in a response. Lambda allows 6 MB, and wraps the body in a JSON string, which may double it.
pub const BYTES_MAX: usize = 2_500_000;

/// Part of a list.
#[derive(Debug, Serialize, ToSchema)]
pub struct Answer<T> {
    /// Ordered by time.
    pub data: Vec<T>,
    /// The `cursor` for the following entries; null at the end.
    pub next: Option<String>,
    #[serde(flatten)]
    pub finality: Finality,
}

/// Whether the entries of a span can still change without a correction.
#[derive(Clone, Debug, Serialize, ToSchema)]
pub struct Finality {
    /// When this was checked, just before the entries were read.
    pub as_of: DateTime<Utc>,
    /// Every minute of the span has ended and was collected, no job of it is open, and no source of news that it needs fails.
    pub complete: bool,
    /// Jobs of the span that are unfinished or wait for a person. With a backlog of 300 or more, all jobs count.
    pub open_jobs: i64,
    /// Trading minutes that have ended but are not collected, or in which a bar that the list depends on may be missing.
    pub missing_minutes: i64,
}

/// The bars that a list depends on: those of a symbol, or with `None` those of all.
#[derive(Clone, Copy, Debug)]
pub enum Needs<'s> {
    NoBars,
    Bars(Option<&'s str>),
    /// Also those of the earlier minutes that a trigger is compared with.
    BarsAndReferences(Option<&'s str>),
}

/// An entry of a list.
pub trait Entry: Serialize {
    fn position(&self) -> Position;

    /// Its size in a response.
    fn bytes(&self) -> usize {
        serde_json::to_vec(self).expect("texts and numbers serialize").len()
    }
}

impl<F> Asked<F> {
    /// Answers with the entries that `read` returns.
    pub async fn answer<T: Entry>(
        &self,
        needs: Needs<'_>,
        read: impl Future<Output = Result<Vec<T>, sqlx::Error>>,
    ) -> Result<Response, Problem> {
        let dataset = dataset(&self.config, &self.wanted.dataset)?;
        // Before the entries are read: if a job changes them in between, the answer is not called complete.
        let finality = Finality::read(&self.db, dataset, self.from, self.wanted.to, needs).await?;
        let mut data = read.await?;
        let limit = usize::try_from(self.wanted.count - 1).unwrap_or_default().min(fitting(&data));
        let has_more = data.len() > limit;
        data.truncate(limit);
        let next = data.last().filter(|_| has_more).map(|last| self.cursor(&last.position()));

        let content =
            serde_json::to_vec(&(&data, &next, finality.complete)).expect("texts and numbers serialize");
        let tag = format!("\"{}\"", sha256_hex(&content));
        if self.known.as_ref().is_some_and(|known| known.contains(&tag)) {
            return Ok((StatusCode::NOT_MODIFIED, [(ETAG, tag)]).into_response());
        }
        Ok(([(ETAG, tag)], Json(Answer { data, next, finality })).into_response())
    }
}

/// How many of `entries` fit into a response. At least one, so that a cursor always moves.
pub fn fitting(entries: &[impl Entry]) -> usize {
    let fitting = entries
        .iter()
        .scan(BYTES_MAX, |room, entry| room.checked_sub(entry.bytes()).map(|left| *room = left));
    fitting.count().max(1)
}

pub fn dataset<'c>(config: &'c Config, name: &str) -> Result<&'c Dataset, Problem> {
    config.dataset(name).ok_or_else(|| {
        let known: Vec<&str> = config.datasets.iter().map(|dataset| dataset.name.as_str()).collect();
        Problem::not_found(format!(
            "unknown dataset {}; available datasets: {}",
            quoted(name),
            known.join(", ")
        ))
    })
}

impl Finality {
    /// Checks the span from `from` to `to`, exclusive.
    pub async fn read(
        db: &PgPool,
        dataset: &Dataset,
        from: DateTime<Utc>,
        to: DateTime<Utc>,
        needs: Needs<'_>,
    ) -> Result<Self, sqlx::Error> {
        let last = floor(to - TimeDelta::microseconds(1));
        let symbols_of = |symbol: Option<&str>| match symbol.and_then(|symbol| dataset.symbol(symbol)) {
            Some(symbol) => vec![symbol],
            None => dataset.instruments.iter().map(|instrument| instrument.symbol.as_str()).collect(),
        };
        let (symbols, bars_from, inputs) = match needs {
            Needs::NoBars => (Vec::new(), from, from..to),
            Needs::Bars(symbol) => (symbols_of(symbol), from, from..to),
            Needs::BarsAndReferences(symbol) => {
                (symbols_of(symbol), first_cause(dataset, from), inputs_of_triggers(dataset, from, last))
            }
        };
        let sources: Vec<&str> = dataset.bars.iter().map(|source| source.name.as_str()).collect();
        let destinations = job_types::ALL.map(|job_type| job_type.name);
        let row = sqlx::query!(
            r#"
            -- pages::answer::finality
            with open as (
                select job.*
                  from unnest($1::text[]) as lane (destination)
                 cross join lateral (
                           (select job_id
                              from tailcar_outbox.outbox
                             where destination = lane.destination and enqueued_at > '-infinity'
                             order by enqueued_at
                             limit $2)
                           union all
                           (select job_id
                              from tailcar_outbox.job_death
                             where destination = lane.destination and dead_reason <> 'STALE' and dismissed_at is null
                             order by finished_at
                             limit $2)) as listed
             cross join lateral (select dataset, window_start, payload from tailcar_outbox.job where job_id = listed.job_id limit 1) as job
            ),
            -- An instrument that was added later does not make the past of the others incomplete.
            unheard as (
                select range_agg(gap * tstzrange(case when cardinality($7::text[]) > 1 then since end, null)) as minutes
                  from bar_coverage
                 cross join unnest(gaps * multirange(tstzrange($9, $5))) as gap
                 where dataset = $3 and symbol = any($7) and source = any($8)
            )
            select now() as "as_of!",
                   (select count(*)
                      from tailcar_outbox.collection_window
                     where dataset = $3 and window_start >= $9 and window_start < $5
                       and window_start <@ (select minutes from unheard)) as "with_gaps!",
                   (select count(*)
                      from tailcar_outbox.collection_window
                     where dataset = $3 and window_start >= $4 and window_start < $5) as "windows!",
                   (select case when count(*) >= $2 then count(*)
                                else count(*) filter (
                                         where (open.dataset in ($3, $14) and open.window_start >= $6 and open.window_start < $13)
                                            -- Explain jobs. Compared as text, since a dead job may have any payload.
                                            or (payload ->> 'dataset' = $3
                                                and payload ->> 'window_start' collate "C" between $10 and $11)
                                            or (text.dataset = $3 and published_at >= $12 and published_at < $13))
                           end
                      from open
                      left join news_revision as text
                        on text.item_id = payload ->> 'item_id' and text.revision = payload ->> 'revision') as "open_jobs!"
            "#,
            &destinations as &[&str],
            OPEN_MAX,
            dataset.name,
            from,
            to,
            first_cause(dataset, from),
            &symbols as &[&str],
            &sources as &[&str],
            bars_from,
            instant::text(from),
            instant::text(last),
            inputs.start,
            inputs.end,
            dataset.extended_name(),
        )
        .fetch_one(db)
        .fault_point("pages::answer::finality")
        .await?;
        let ended = dataset.windows_between(from, last.min(row.as_of - WINDOW)).count();
        let missing_minutes = (i64::try_from(ended).unwrap_or(i64::MAX) - row.windows).max(0) + row.with_gaps;
        let lacks_news = !matches!(needs, Needs::Bars(_))
            && sources::unread(db, dataset)
                .await?
                .iter()
                .any(|(_, read_until)| *read_until < Some(inputs.end));
        let complete = inputs.end.max(last + WINDOW) <= row.as_of
            && row.open_jobs == 0
            && missing_minutes == 0
            && !lacks_news;
        Ok(Self { as_of: row.as_of, complete, open_jobs: row.open_jobs, missing_minutes })
    }
}

/// Earlier and later news revise an explanation, and a later bar confirms a jump.
fn inputs_of_triggers(dataset: &Dataset, from: DateTime<Utc>, last: DateTime<Utc>) -> Range<DateTime<Utc>> {
    let newest_of =
        |dataset: &Dataset| dataset.windows_between(from.max(last - TimeDelta::days(1)), last).last();
    let newest = newest_of(dataset).max(dataset.extended().as_ref().and_then(newest_of));
    let end = newest.map_or(last, |newest| Period::around(dataset, newest).published.end);
    Period::around(dataset, from).published.start..end.max(last + AFTER)
}

/// The first window whose job can change a trigger at `from`.
fn first_cause(dataset: &Dataset, from: DateTime<Utc>) -> DateTime<Utc> {
    let next = dataset.windows_between(from, from + TimeDelta::days(1)).next();
    let open =
        next.and_then(|next| dataset.session_windows(dataset.session_date(next)?).next()).unwrap_or(from);
    open.min(from - WINDOW * LEAD_IN.into())
}
