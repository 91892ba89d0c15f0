//! The windows and the coverage of a dataset as they were before a fetch, and what the fetch changes about the coverage.

use std::collections::{HashMap, HashSet};

use chrono::{DateTime, TimeDelta, Utc};
use sqlx::PgPool;
use tailcar::window::{self, Seen};

use super::heard::Heard;
use super::rows::{self, Change};
use super::{Coverage, Minutes, Progress, within};
use crate::collect::plan::LOOK_BACK;
use crate::config::Dataset;
use crate::config::calendar::{WINDOW, floor};

/// How long the schedule asks for a gap: from one session to the next, over a long weekend.
const HORIZON: TimeDelta = TimeDelta::days(5);

pub(in crate::collect) struct Ledger<'d> {
    db: &'d PgPool,
    dataset: &'d Dataset,
    /// The trading minutes that the run is about, oldest first.
    pub minutes: Vec<DateTime<Utc>>,
    /// Those that have a window.
    pub seen: HashMap<DateTime<Utc>, Seen>,
    /// Those that are to get one. They are gaps of every instrument.
    unopened: Minutes,
    /// By source, then by instrument.
    pub coverage: Vec<Vec<Coverage>>,
    /// Only the schedule's own requests count as its progress.
    pub is_scheduled: bool,
}

/// What became of the fetched bars.
#[derive(Default)]
pub(in crate::collect) struct Stored {
    /// The windows that hold them.
    pub windows: HashSet<DateTime<Utc>>,
    /// By symbol, the minutes whose new or changed bar could not be written.
    pub pending: HashMap<String, Vec<DateTime<Utc>>>,
    /// The run ended before it had compared all windows.
    pub is_cut_short: bool,
}

impl<'d> Ledger<'d> {
    /// For the schedule at `now`: the look-back, and older minutes that have a gap or still await their last check.
    pub async fn scheduled(
        db: &'d PgPool,
        dataset: &'d Dataset,
        now: DateTime<Utc>,
    ) -> Result<Self, tailcar::Error> {
        // A request for older extended hours would also download the session between them.
        let horizon = if dataset.is_extended() { LOOK_BACK + dataset.bars_lag() } else { HORIZON };
        let mut coverage = Vec::new();
        for source in &dataset.bars {
            coverage
                .push(rows::load(db, dataset, source, &(now - horizon..now), now - LOOK_BACK, false).await?);
        }
        let mut gaps = Minutes::default();
        coverage.iter().flatten().for_each(|one| gaps.add(&one.gaps));
        let unchecked = coverage.iter().flatten().filter_map(|one| one.progress.final_until);
        let unchecked = unchecked.fold(now - LOOK_BACK, DateTime::min).max(now - horizon);
        let oldest = gaps.first().unwrap_or(now).min(unchecked);
        let minutes: Vec<_> = dataset.windows_between(oldest, now - WINDOW).collect();
        // Earlier gaps without a window are those of an unfinished backfill, whose windows must not get jobs.
        let postponed = gaps.among(within(&minutes, &(unchecked..now)));
        let due = postponed.chain(dataset.windows_between(now - LOOK_BACK, now - WINDOW)).collect();
        Ok(Self { is_scheduled: true, ..Self::new(db, dataset, minutes, &due, coverage).await? })
    }

    /// For exactly `minutes`, which are sorted.
    pub async fn of(
        db: &'d PgPool,
        dataset: &'d Dataset,
        minutes: Vec<DateTime<Utc>>,
        now: DateTime<Utc>,
    ) -> Result<Self, tailcar::Error> {
        let span = minutes.first().copied().unwrap_or(now)..now;
        let mut coverage = Vec::new();
        for source in &dataset.bars {
            coverage.push(rows::load(db, dataset, source, &span, floor(now) - LOOK_BACK, true).await?);
        }
        let due = minutes.iter().copied().collect();
        Self::new(db, dataset, minutes, &due, coverage).await
    }

    async fn new(
        db: &'d PgPool,
        dataset: &'d Dataset,
        minutes: Vec<DateTime<Utc>>,
        due: &Minutes,
        coverage: Vec<Vec<Coverage>>,
    ) -> Result<Self, tailcar::Error> {
        let seen = window::read_many(db, &dataset.name, &minutes).await?;
        let unopened: Minutes = due.among(&minutes).filter(|start| !seen.contains_key(start)).collect();
        let mut ledger = Self { db, dataset, minutes, seen, unopened, coverage, is_scheduled: false };
        let windows = ledger.windows();
        for one in ledger.coverage.iter_mut().flatten() {
            one.gaps = one.gaps.among(&windows).collect();
            one.gaps.add(&ledger.unopened);
        }
        Ok(ledger)
    }

    /// The windows to open or compare, oldest first.
    pub fn windows(&self) -> Vec<DateTime<Utc>> {
        let mut windows: Vec<_> =
            self.unopened.among(&self.minutes).chain(self.seen.keys().copied()).collect();
        windows.sort_unstable();
        windows
    }

    /// Stores the gaps of the windows that are about to be opened.
    pub async fn add_gaps(&self, heard: &[Heard<'_>]) -> Result<(), sqlx::Error> {
        let mut changes = Vec::new();
        for (rank, (source, coverage)) in self.dataset.bars.iter().zip(&self.coverage).enumerate() {
            for (instrument, one) in self.dataset.instruments.iter().zip(coverage) {
                let symbol = &instrument.symbol;
                let unopened = self.unopened.among(&self.minutes);
                let minutes: Minutes =
                    unopened.filter(|start| !is_known(heard, rank, symbol, *start)).collect();
                if !minutes.is_empty() {
                    let progress = Progress {
                        final_until: self.unopened.first().filter(|_| self.is_scheduled),
                        ..one.progress
                    };
                    changes.push(Change { source: &source.name, symbol, minutes, progress });
                }
            }
        }
        rows::add_gaps(self.db, &self.dataset.name, &changes).await
    }

    /// Removes the gaps that are closed now, here and in the database. A bar that could not be written becomes a gap of
    /// its source, so that the next run asks for it.
    pub async fn settle(&mut self, heard: &[Heard<'_>], stored: &Stored) -> Result<(), sqlx::Error> {
        let (mut added, mut advanced) = (Vec::new(), Vec::new());
        for (rank, (source, coverage)) in self.dataset.bars.iter().zip(&mut self.coverage).enumerate() {
            for (instrument, one) in self.dataset.instruments.iter().zip(coverage) {
                let symbol = &instrument.symbol;
                let progress = if self.is_scheduled {
                    heard[rank].progress(symbol, one, &self.minutes, !stored.is_cut_short)
                } else {
                    one.progress
                };
                let change = |minutes| Change { source: &source.name, symbol, minutes, progress };
                let (closed, open): (Vec<_>, Vec<_>) = one.gaps.among(&self.minutes).partition(|start| {
                    stored.windows.contains(start) && is_known(heard, rank, symbol, *start)
                });
                if !closed.is_empty() || progress != one.progress {
                    advanced.push(change(closed.into_iter().collect()));
                }
                *one = Coverage { gaps: open.into_iter().collect(), progress };
                if let Some(pending) = stored.pending.get(symbol) {
                    let own = pending.iter().copied().filter(|start| heard[rank].has_bar(symbol, *start));
                    added.push(change(own.collect()));
                }
            }
        }
        rows::add_gaps(self.db, &self.dataset.name, &added).await?;
        rows::advance(self.db, &self.dataset.name, &advanced).await
    }

    /// The instruments for which the source at `rank` has a gap in one of `minutes`.
    pub fn lacking(&self, rank: usize, minutes: &[DateTime<Utc>]) -> Vec<&'d str> {
        let all = self.dataset.instruments.iter().zip(&self.coverage[rank]);
        let lacking = all.filter(|(_, one)| one.gaps.among(minutes).next().is_some());
        lacking.map(|(instrument, _)| instrument.symbol.as_str()).collect()
    }
}

/// Whether any source has this bar, or the one at `rank` has shown that it has none.
fn is_known(heard: &[Heard<'_>], rank: usize, symbol: &str, start: DateTime<Utc>) -> bool {
    heard.iter().any(|source| source.has_bar(symbol, start)) || heard[rank].covers(symbol, start)
}
