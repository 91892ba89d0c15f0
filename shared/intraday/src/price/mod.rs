//! Price jobs: each brings the triggers of its window's session up to date with the committed bars.
//!
//! Everything happens in the transaction that completes the job. It locks the session, finds the closes that changed since
//! the session's checkpoint, follows only their symbols, writes the differences, and enqueues an explain job for each.
//! The rows end up the same whatever the order and number of runs. `night` does the same for the extended hours.

mod checkpoint;
mod night;
mod session;
pub mod triggers;

use std::ops::Range;

use chrono::{DateTime, NaiveDate, Utc};
use serde::de::IgnoredAny;
use serde_json::json;
use sqlx::PgConnection;
use tailcar::{Failure, Handler, Job, JobType, NewJob, WindowRef};
use tracing::info;

use self::checkpoint::Checkpoint;
use self::night::Night;
use self::session::Window;
use self::triggers::rows;
use self::triggers::scan::{Scan, lead_out};
use self::triggers::writes::{self, Written};
use crate::config::{Config, Dataset, configured_name};
use crate::explain::relevance::CLOSED_MAX;
use crate::explain::{closes, events, notify};
use crate::job_types::{EXPLAIN, PRICE, enqueue_all, price_identity};

/// How many new bars of a session one job scans: a few seconds' work. A follow-up job takes the rest.
const NEW_BARS_MAX: i64 = 250_000;

#[derive(Clone, Debug)]
pub struct PriceHandler(pub Config);

impl Handler for PriceHandler {
    /// Ignored: a price job is about the window it is tied to.
    type Payload = IgnoredAny;
    type Prepared = ();

    fn job_type(&self) -> JobType {
        self.0.limits(PRICE)
    }

    async fn prepare(&self, _: &Job<IgnoredAny>) -> Result<(), Failure> {
        Ok(())
    }

    async fn apply(&self, tx: &mut PgConnection, job: &Job<IgnoredAny>, (): ()) -> Result<(), Failure> {
        let no_window = || Failure::permanent("NO_WINDOW", "the job is not tied to a window");
        let window = job.window().ok_or_else(no_window)?;
        let dataset = self.0.dataset_of_job(configured_name(&window.dataset))?;
        let (explain, trace) = (self.0.limits(EXPLAIN), job.trace_header());
        let (mut jobs, mut changes, mut is_behind) = (Vec::new(), Vec::new(), false);
        let is_in_session = window.dataset == dataset.name;
        let sessions =
            if is_in_session { session::lock(tx, dataset, window.start).await? } else { Vec::new() };
        for session in sessions {
            let lead_out = lead_out(dataset, session).unwrap_or_default();
            let mut windows = session::windows(tx, dataset, session, &lead_out).await?;
            let checkpoint = Checkpoint::open(tx, dataset, session, &windows).await?;
            // Rules that were changed overnight must not rewrite the session before.
            if checkpoint.is_new && lead_out.contains(&window.start) {
                continue;
            }
            let until = postpone_excess(&mut windows, checkpoint.scanned.keys().next_back().copied());
            is_behind |= until.is_some();

            changes.push(
                Update { dataset, session, lead_out, windows, until, checkpoint }.run(tx, window).await?,
            );
        }
        if let Some(night) = Night::affected_by(dataset, window.start) {
            changes.push(night.update(tx, window).await?);
        }
        for written in changes {
            jobs.extend(written.replaced.iter().map(|subject| subject.job(window, &explain, trace)));
            jobs.extend(
                written.amended.iter().map(|subject| subject.revision_job(job.id(), &explain, trace)),
            );
            for key in &written.withdrawn {
                events::withdrawn(tx, dataset, key).await?;
                notify::withdrawn(tx, &self.0.notifications, dataset, key).await?;
            }
        }
        info!(triggers = jobs.len(), is_behind, "wrote the triggers of the window");
        if is_behind {
            let identity = price_identity(window).text("after", job.id().as_str());
            jobs.push(NewJob {
                window: Some(window.clone()),
                ..NewJob::new(&self.job_type(), identity, json!({}))
            });
        }
        enqueue_all(tx, jobs).await
    }
}

/// Removes the windows that are left to a follow-up job, and returns the first of them.
fn postpone_excess(windows: &mut Vec<Window>, scanned_until: Option<DateTime<Utc>>) -> Option<DateTime<Utc>> {
    let mut bars = 0;
    let excess = windows.iter().position(|window| {
        let is_full = bars >= NEW_BARS_MAX;
        bars += if Some(window.start) > scanned_until { window.bar_count.into() } else { 0 };
        is_full
    })?;
    windows.drain(excess..).next().map(|window| window.start)
}

/// One job's work on one session.
struct Update<'a> {
    dataset: &'a Dataset,
    session: NaiveDate,
    lead_out: Range<DateTime<Utc>>,
    windows: Vec<Window>,
    /// The triggers from this minute on are left alone.
    until: Option<DateTime<Utc>>,
    checkpoint: Checkpoint<'a>,
}

impl Update<'_> {
    async fn run(self, tx: &mut PgConnection, cause: &WindowRef) -> Result<Written, Failure> {
        let name = &self.dataset.name;
        let mut changes = self.checkpoint.record(tx, &self.windows).await?;
        let is_before_lead_in = self.windows.first().is_some_and(|first| cause.start < first.start);
        let newest = self.windows.last().map_or(cause.start, |last| last.start);
        let is_scanned = self.checkpoint.scanned.contains_key(&newest);
        if changes.is_empty() && is_scanned && !is_before_lead_in {
            return Ok(Written::default());
        }
        let mut state = self.checkpoint.load(tx).await?;
        if is_before_lead_in {
            changes.extend(state.reached_from(cause.start));
            if changes.is_empty() && is_scanned {
                return Ok(Written::default());
            }
        }
        let minutes: Vec<_> =
            self.windows.iter().filter(|one| one.bar_count > 0).map(|one| one.start).collect();
        let mut scan = Scan::new(self.dataset, self.session, &minutes, &mut state);
        for batch in scan.plan(changes, newest) {
            let mut closes = closes::read(tx, name, &batch.symbols, &batch.minutes).await?;
            let halted = scan.without_lead_in(&batch, &closes);
            let halted: Vec<_> = halted.iter().map(String::as_str).collect();
            let (span, windows) =
                (minutes[0] - CLOSED_MAX..minutes[0], closes::windows_searched(self.dataset));
            for (symbol, last) in
                closes::last_before(&mut *tx, name, &halted, span, Some(windows), true).await?
            {
                closes.entry(symbol).or_default().splice(..0, last);
            }
            scan.feed(batch, &closes);
        }
        let market = scan.market();
        let market = closes::read(tx, name, &market.symbols, &market.minutes).await?;
        self.ensure_unchanged(tx).await?;

        let sessions = self.session..=self.session;
        let scope = rows::Scope { sessions, is_extended: false, since: scan.since(), until: self.until };
        let standing = rows::read_standing(tx, name, scope).await?;
        let found = scan.finish(&market);
        self.checkpoint.save(tx, &state).await?;
        Ok(writes::write(tx, name, cause, &found, &standing).await?)
    }

    /// A checkpoint must not mix two generations of a window. Locking them all instead would hold up the collector.
    async fn ensure_unchanged(&self, tx: &mut PgConnection) -> Result<(), Failure> {
        let current = session::windows(tx, self.dataset, self.session, &self.lead_out).await?;
        if self.windows.iter().all(|window| current.binary_search(window).is_ok()) {
            return Ok(());
        }
        Err(Failure::later(None, "a window of the session was corrected while its bars were read"))
    }
}
