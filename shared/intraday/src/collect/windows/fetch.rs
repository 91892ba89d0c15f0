//! Asks the sources of bars, and names those that fail, are stale or have left gaps.

use chrono::{DateTime, TimeDelta, Utc};
use futures::future::join_all;
use tailcar::artifact::objects::ObjectWriter;

use crate::collect::coverage::heard::Heard;
use crate::collect::coverage::ledger::Ledger;
use crate::collect::coverage::{requests, within};
use crate::collect::plan::{LOOK_BACK, Purpose};
use crate::collect::run::{CollectError, Run, SourceGaps};
use crate::collect::status::{Status, Statuses, failure};
use crate::config::InputSource;
use crate::config::calendar::WINDOW;
use crate::input::error::{InputError, InputErrors, Severity};
use crate::input::sources::{Ask, FileKind, Outcome};
use crate::instant;

/// How many symbols a report names for each source.
const NAMED_MAX: usize = 20;
/// How long a gap is normal. Longer than it takes to learn that nothing was traded.
const OVERDUE: TimeDelta = TimeDelta::minutes(10);

/// A source that was asked, its newest bar, and why it failed.
type Asked<'r> = (&'r InputSource, Option<DateTime<Utc>>, Option<String>);

impl<'r, A: ObjectWriter> Run<'r, A> {
    /// What each source returned, in their order.
    pub(super) async fn fetch_bars(&mut self, ledger: &Ledger<'_>) -> Result<Vec<Heard<'r>>, CollectError> {
        let (dataset, now) = (self.dataset, self.plan.now);
        let span = ledger.minutes[0]..ledger.minutes[ledger.minutes.len() - 1] + WINDOW;
        let fetches = dataset.bars.iter().enumerate();
        let fetches =
            fetches.map(|(rank, source)| self.fetch(source, FileKind::Bars, self.asks(ledger, rank)));
        let fetched = join_all(fetches.collect::<Vec<_>>()).await;
        self.requests.iter_mut().zip(&fetched).for_each(|(sent, one)| *sent += one.requests);
        let lacks_files =
            self.plan.purpose == Purpose::Replay && fetched.iter().all(|one| one.documents.is_empty());
        let has_failure = fetched.iter().any(|one| one.incomplete);
        let (mut all, mut asked) = (Vec::new(), Vec::new());
        for (source, mut fetched) in dataset.bars.iter().zip(fetched) {
            let was_asked = fetched.incomplete || !fetched.replies.is_empty();
            if lacks_files {
                fetched.replies.iter_mut().for_each(|reply| reply.outcome = Outcome::Failed);
            }
            let mut errors = InputErrors::default();
            let mut heard =
                Heard::read(dataset, source, fetched, &span, now - source.pace.delay, &mut errors);
            let failure = heard.has_failed.then(|| failure(source, &mut errors));
            heard.has_failed |= lacks_files;
            self.report.bars_incomplete |= heard.has_failed;
            self.report.errors.append(errors);
            if was_asked {
                asked.push((source, heard.newest_bar().map(|start| now.min(start)), failure));
            }
            all.push(heard);
        }
        self.record_bar_sources(ledger, asked).await?;
        if lacks_files && !has_failure {
            self.report_incomplete(
                &dataset.name,
                "no bar file was found, so existing bars are kept".to_owned(),
            );
        }
        Ok(all)
    }

    /// Stores the status of each source that was `asked` for the newest minute. While the market is
    /// closed the schedule asks for nothing, so a replay may be the only one to learn that a source fails or works again.
    async fn record_bar_sources(
        &mut self,
        ledger: &Ledger<'_>,
        asked: Vec<Asked<'_>>,
    ) -> Result<(), CollectError> {
        let (db, dataset, now) = (&self.collector.db, self.dataset, self.plan.now);
        let (first, last) = (ledger.minutes[0], ledger.minutes[ledger.minutes.len() - 1]);
        let is_newest = dataset.windows_between(last + WINDOW, now - WINDOW).next().is_none();
        let statuses = match self.plan.purpose {
            Purpose::Schedule if ledger.is_scheduled => &mut self.statuses,
            Purpose::Replay if is_newest => &mut Statuses::read(db, &dataset.name).await?,
            _ => return Ok(()),
        };
        for (source, newest, failure) in asked {
            let newest_at = statuses.newest(source, newest).unwrap_or(first);
            let status = Status {
                source: source.name.clone(),
                asked_at: now,
                newest_at,
                failure,
                warning: None,
                next_batch: 0,
            };
            statuses.write(db, &dataset.name, status).await?;
        }
        Ok(())
    }

    fn asks(&self, ledger: &Ledger<'_>, rank: usize) -> Vec<Ask> {
        let (source, coverage) = (&self.dataset.bars[rank], &ledger.coverage[rank]);
        let now = self.plan.now - source.pace.delay;
        let published = within(&ledger.minutes, &(DateTime::<Utc>::MIN_UTC..now));
        if !self.statuses.is_due(source, self.plan.now) {
            Vec::new()
        } else if ledger.is_scheduled {
            requests::scheduled(source, coverage, published, now)
        } else {
            requests::whole(source, coverage, published)
        }
    }

    /// Reports the gaps that are left in `ledger`.
    pub(super) fn report_gaps(&mut self, ledger: &Ledger<'_>) {
        // Outside the session, hours without a bar are normal.
        if ledger.is_scheduled && self.dataset.is_extended() {
            return;
        }
        for (rank, source) in self.dataset.bars.iter().enumerate() {
            let lacking = ledger.lacking(rank, &ledger.minutes);
            if !lacking.is_empty() {
                let symbols = lacking.iter().take(NAMED_MAX).map(|symbol| (*symbol).to_owned()).collect();
                self.report.gaps.push(SourceGaps {
                    source: source.name.clone(),
                    instruments: lacking.len(),
                    symbols,
                });
            }
            if ledger.is_scheduled
                && let Some(message) = self.staleness(source).or_else(|| self.overdue(ledger, rank))
            {
                self.report_incomplete(&source.name, message);
            }
        }
    }

    fn staleness(&self, source: &InputSource) -> Option<String> {
        let (status, allowed) = (self.statuses.get(source)?, source.pace.stale_after?);
        let mut silent = self
            .dataset
            .windows_between(status.newest_at + WINDOW, status.asked_at - source.pace.delay - WINDOW);
        silent.nth(usize::try_from(allowed.num_minutes()).ok()?)?;
        Some(format!("is stale: it has had no bars since {}", instant::text(status.newest_at)))
    }

    /// Only an hour of gaps counts, so that the alarm ends after a gap that can never be filled.
    fn overdue(&self, ledger: &Ledger<'_>, rank: usize) -> Option<String> {
        let source = &self.dataset.bars[rank];
        let status = self.statuses.get(source)?;
        let mut due = status.asked_at - source.pace.delay - OVERDUE;
        if status.failure.is_none() {
            // After its newest bar the source is silent, and `stale_after_minutes` says how long it may be.
            due = due.min(status.newest_at);
        }
        let lacking = ledger.lacking(rank, within(&ledger.minutes, &(due - LOOK_BACK..due)));
        let named = lacking.chunks(NAMED_MAX).next()?.join(", ");
        Some(format!("has gaps before {} for {} instrument(s): {named}", instant::text(due), lacking.len()))
    }

    pub(super) fn report_incomplete(&mut self, source: &str, message: String) {
        self.report.errors.push(InputError::of_source(Severity::SourceFailed, source, message));
        self.report.bars_incomplete = true;
    }
}
