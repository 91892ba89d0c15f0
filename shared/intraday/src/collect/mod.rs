//! The collector: closes every window on time, whatever state the queues and consumers are in.
//!
//! A scheduled run first closes the windows of all datasets, then it collects the news published by then:
//!
//! 1. `plan.rs` chooses the windows, and `coverage` what each source is asked for.
//! 2. `windows/fetch.rs` fetches and reads their bars.
//! 3. `windows/decide.rs` compares them with what is stored.
//! 4. `windows/commit.rs` writes the artifact, and in one transaction the window, its bars, its job and event.
//!
//! Running it again changes nothing. A run that dies leaves at most an unused artifact, which the sweeper
//! deletes. A document, row, item or window that cannot be used is named in the report and affects no other.
//! Each run is bounded in bytes, items and time.

mod coverage;
pub mod lag;
mod news;
pub mod news_revision;
pub mod plan;
pub mod price_bar;
pub mod rates;
pub mod run;
mod status;
pub mod trial;
mod windows;

use std::ops::RangeInclusive;
use std::time::Duration;

use chrono::{DateTime, Utc};
use futures::{StreamExt, stream};
use tailcar::artifact::objects::ObjectWriter;
use tailcar::lambda::time_left::TimeLeft;

use crate::config::Dataset;
pub(crate) use news::cursor::{Cursor, Order, State};
pub use plan::{CollectRequest, LOOK_BACK};
use plan::{Plan, Purpose};
pub use run::{CollectError, CollectReport, Collector, DatasetReport};
use run::{Run, TIME_TO_COMMIT};
pub(crate) use status::Statuses;

/// Datasets collected at once. Each holds at most one connection.
const WIDTH: usize = 4;

impl<A: ObjectWriter> Collector<A> {
    /// Carries out `request`. Stops early if `time` runs out, and reports where.
    ///
    /// # Errors
    ///
    /// Returned only after every dataset had its turn. What was committed stays committed.
    pub async fn run(
        &self,
        request: &CollectRequest,
        time: TimeLeft,
        trace: Option<&str>,
    ) -> Result<CollectReport, CollectError> {
        let clock = tailcar::window::database_now(&self.db).await?;
        let run = |dataset| Run::new(self, dataset, Plan::of(request, dataset, clock), clock, time, trace);
        let datasets = self.datasets(request)?;
        let extended: Vec<Dataset>;
        let mut runs: Vec<Run<A>> = datasets.iter().copied().map(run).collect();
        let (closed, collected);
        if matches!(request, CollectRequest::Range { .. }) {
            extended = datasets.iter().filter_map(|dataset| dataset.extended()).collect();
            runs.extend(extended.iter().map(run));
            collected = all(runs.iter_mut().map(Run::collect_news_of_range).collect()).await;
            closed = all(runs.iter_mut().map(Run::close_windows).collect()).await;
            // One request continues both the session and its extended hours.
            let next = runs.iter().filter_map(|run| run.report.next).min();
            for run in &mut runs {
                run.report.next = next;
            }
        } else {
            let in_session = all(runs.iter_mut().map(Run::close_windows).collect()).await;
            extended = runs.iter().filter_map(Run::extended_if_due).collect();
            runs.extend(extended.iter().map(run));
            let outside = all(runs[datasets.len()..].iter_mut().map(Run::close_windows).collect()).await;
            closed = in_session.and(outside);
            // News come last, so that no feed delays the current minute.
            collected = all(runs.iter_mut().map(Run::collect_news).collect()).await;
        }
        runs.iter().for_each(Run::log);
        closed.and(collected)?;
        Ok(CollectReport { datasets: runs.into_iter().map(|run| run.report).collect() })
    }

    /// Replays `minutes` without their news.
    pub(crate) async fn catch_up_on_bars(
        &self,
        dataset: &Dataset,
        minutes: RangeInclusive<DateTime<Utc>>,
        time: Duration,
    ) -> Result<DatasetReport, CollectError> {
        let clock = tailcar::window::database_now(&self.db).await?;
        let plan = Plan::range(Purpose::Replay, dataset, *minutes.start(), *minutes.end(), clock);
        let plan = Plan { news_until: None, ..plan };
        let mut run = Run::new(self, dataset, plan, clock, TimeLeft::lasting(time), None);
        let closed = run.close_windows().await;
        run.log();
        closed.map(|()| run.report)
    }

    /// Collects one slice for each of `cursors` in the minute `now`. Fetching may take `time`.
    pub(crate) async fn catch_up_on_news(
        &self,
        dataset: &Dataset,
        cursors: Vec<&mut Cursor<'_>>,
        now: DateTime<Utc>,
        time: Duration,
    ) -> Result<(), CollectError> {
        let clock = tailcar::window::database_now(&self.db).await?;
        let time = TimeLeft::lasting(time + TIME_TO_COMMIT);
        let mut run = Run::new(self, dataset, Plan::only_news(now), clock, time, None);
        run.is_catch_up = true;
        let statuses = run.collect_slices(cursors, now, time).await;
        run.log();
        run.record_catch_up(&statuses?).await
    }

    /// Stores the texts of `document`, a feed that `sender` sent, each with its job.
    pub async fn receive(
        &self,
        dataset: &Dataset,
        sender: &str,
        document: &[u8],
    ) -> Result<DatasetReport, CollectError> {
        let clock = tailcar::window::database_now(&self.db).await?;
        let plan = Plan::of(&CollectRequest::Schedule { dataset: None, at: None }, dataset, clock);
        // Without time it stores one batch, which bounds what a request may cost.
        let mut run = Run::new(self, dataset, plan, clock, TimeLeft::lasting(Duration::ZERO), None);
        run.sender = Some(sender);
        run.receive_news(document).await?;
        Ok(run.report)
    }

    fn datasets(&self, request: &CollectRequest) -> Result<Vec<&Dataset>, CollectError> {
        let name = match request {
            CollectRequest::Schedule { dataset: None, .. } => {
                return Ok(self.config.datasets.iter().collect());
            }
            CollectRequest::Schedule { dataset: Some(name), .. }
            | CollectRequest::Range { dataset: name, .. } => name,
        };
        let dataset = self.config.dataset(name).ok_or_else(|| CollectError::UnknownDataset(name.clone()))?;
        Ok(vec![dataset])
    }
}

/// Completes all `steps`, even after an error. Returns one of their errors.
async fn all(steps: Vec<impl Future<Output = Result<(), CollectError>>>) -> Result<(), CollectError> {
    let results: Vec<_> = stream::iter(steps).buffer_unordered(WIDTH).collect().await;
    results.into_iter().collect()
}

/// One value of each row, as `unnest` takes them.
fn column<'r, R, T>(rows: &'r [R], value: impl Fn(&'r R) -> T) -> Vec<T> {
    rows.iter().map(value).collect()
}

#[cfg(test)]
mod tests;
