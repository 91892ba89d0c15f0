//! Asks the sources of news that are due, and names those that fail or are stale.

use chrono::{DateTime, TimeDelta, Utc};
use futures::future::join_all;
use tailcar::artifact::objects::ObjectWriter;

use super::decide::FoundItem;
use super::rounds::Turn;
use crate::collect::run::{CollectError, Run};
use crate::collect::status::{Status, Statuses, failure};
use crate::config::InputSource;
use crate::input::error::{InputError, InputErrors, Severity, quoted};
use crate::input::feeds;
use crate::input::printable::printable;
use crate::input::sources::{Fetched, FileKind, Limit, read_each};
use crate::instant;

/// An item may be dated this long after the start of a run, since the run takes time and clocks differ.
const CLOCK_TOLERANCE: TimeDelta = TimeDelta::minutes(10);
/// A run or two may be missed, and a new item is still timed well enough.
const FOLLOWED_DELAY_MAX: TimeDelta = TimeDelta::minutes(3);

impl<A: ObjectWriter> Run<'_, A> {
    /// Every item of every document in the order of the sources, and the status of each source that was asked.
    pub(super) async fn fetch_news(&mut self, until: DateTime<Utc>) -> (Vec<FoundItem>, Vec<Status>) {
        let (dataset, now) = (self.dataset, self.plan.now);
        let due: Vec<_> = dataset.news.iter().filter(|source| self.statuses.is_due(source, now)).collect();
        let fetches: Vec<_> = due.iter().map(|source| self.fetch_in_turn(source, until)).collect();
        let fetched = join_all(fetches).await;
        let (mut items, mut statuses) = (Vec::new(), Vec::new());
        for (source, (fetched, next_batch)) in due.into_iter().zip(fetched) {
            let is_followed = fetched.limit.is_none() && self.is_followed(source);
            let (found, status) = self.read_news(source, fetched);
            items.extend(found.into_iter().map(|found| FoundItem { is_followed, ..found }));
            statuses.push(Status { next_batch, ..status });
        }
        (items, statuses)
    }

    /// Whether `source` is a live feed whose last turn was on time, and brought all that it had.
    fn is_followed(&self, source: &InputSource) -> bool {
        let is_recent =
            |last: &Status| self.plan.now - last.asked_at <= source.pace.interval + FOLLOWED_DELAY_MAX;
        let is_whole =
            |last: &Status| last.failure.is_none() && last.warning.is_none() && last.next_batch == 0;
        !source.has_files() && self.statuses.get(source).is_some_and(|last| is_recent(last) && is_whole(last))
    }

    /// Returns the items that were `fetched` and the status of their source. Their errors go into the report.
    pub(super) fn read_news(&mut self, source: &InputSource, fetched: Fetched) -> (Vec<FoundItem>, Status) {
        let (dataset, now, mut items) = (self.dataset, self.plan.now, Vec::new());
        let (mut errors, mut of_feeds) = (InputErrors::default(), InputErrors::default());
        let (mut is_unreadable, mut newest, mut refusal) = (false, None, None);
        let unread_pages = unread_pages(source, &fetched);
        let is_read = read_each(source, fetched, &mut errors, |document, origin| {
            let feed = feeds::read(&document.bytes, origin, source, dataset);
            is_unreadable |= feed.unreadable;
            if feed.is_refused && refusal.is_none() {
                refusal =
                    feed.errors.kept.first().map(|error| printable(&format!("lacks headlines: {error}")));
            }
            newest =
                newest.max(feed.items.iter().map(|item| item.published_at.unwrap_or(now).min(now)).max());
            of_feeds.append(feed.errors);
            items.extend(feed.items.into_iter().map(|item| FoundItem::new(origin, item)));
        });
        errors.append(of_feeds);
        // One broken file among good ones is reported, but is no failure of its source.
        let failure = (!is_read || (is_unreadable && newest.is_none())).then(|| failure(source, &mut errors));
        self.report.news_incomplete |= failure.is_some();
        self.report.errors.append(errors);
        let newest_at = self.statuses.newest(source, newest).unwrap_or(now);
        let warning =
            future_dates(&items, self.clock).or(unread_pages).or(refusal.filter(|_| failure.is_none()));
        (
            items,
            Status { source: source.name.clone(), asked_at: now, newest_at, failure, warning, next_batch: 0 },
        )
    }

    /// Begins with the batch of symbols at which a limit ended the last fetch, and returns where this one ended.
    async fn fetch_in_turn(&self, source: &InputSource, until: DateTime<Utc>) -> (Fetched, i32) {
        let next_batch = self.statuses.get(source).map_or(0, |last| last.next_batch);
        let turn = Turn::new(source, self.dataset.instruments.len(), self.since(source)..until, next_batch);
        let fetched = self.fetch(source, FileKind::News, turn.asks.clone()).await;
        let next_batch = turn.next_batch(&fetched.replies);
        (fetched, next_batch)
    }

    /// Tells the pages that a source has begun or ceased to fail in a catch-up, long before the schedule would ask it.
    pub(in crate::collect) async fn record_catch_up(&self, asked: &[Status]) -> Result<(), CollectError> {
        let (db, dataset) = (&self.collector.db, &self.dataset.name);
        let mut stored = Statuses::read(db, dataset).await?;
        for source in &self.dataset.news {
            let Some(status) = asked.iter().find(|status| status.source == source.name) else { continue };
            let last = stored.get(source);
            if status.failure.is_some() == last.is_some_and(|last| last.failure.is_some()) {
                continue;
            }
            // A catch-up ends where it was begun. So a source that works again is due at once, for the news since then.
            let asked_at = if status.failure.is_some() {
                status.asked_at
            } else {
                status.asked_at - source.pace.interval
            };
            let changed =
                Status { asked_at, failure: status.failure.clone(), ..last.unwrap_or(status).clone() };
            stored.write(db, dataset, changed).await?;
        }
        Ok(())
    }

    /// Stores the statuses of the sources that were `asked`. A failure is reported until its source is asked again.
    pub(super) async fn record_news_sources(&mut self, asked: Vec<Status>) -> Result<(), CollectError> {
        for status in asked {
            self.statuses.write(&self.collector.db, &self.dataset.name, status).await?;
        }
        for source in &self.dataset.news {
            let Some(status) = self.statuses.get(source) else { continue };
            let message = match &status.failure {
                Some(failure) if status.asked_at != self.plan.now => failure.clone(),
                None if source
                    .pace
                    .stale_after
                    .is_some_and(|allowed| status.asked_at - status.newest_at > allowed) =>
                {
                    format!("is stale: it has had no items since {}", instant::text(status.newest_at))
                }
                _ => continue,
            };
            self.report.errors.push(InputError::of_source(Severity::SourceFailed, &source.name, message));
            self.report.news_incomplete = true;
        }
        Ok(())
    }
}

/// Warns of items that are dated after the real `clock`. The files of a replayed day are only ahead of its minute.
fn future_dates(items: &[FoundItem], clock: DateTime<Utc>) -> Option<String> {
    let (at, title) =
        items.iter().filter_map(|found| Some((found.item.published_at?, &found.item.title))).max()?;
    (at > clock + CLOCK_TOLERANCE).then(|| {
        printable(&format!(
            "has items that are dated in the future and will not be collected until then, such as {} at {}; \
             check its `zone` and `time` settings",
            quoted(title),
            instant::text(at)
        ))
    })
}

/// Warns of pages that the budget left out. The next fetch continues with other symbols, but never with further pages.
fn unread_pages(source: &InputSource, fetched: &Fetched) -> Option<String> {
    (fetched.limit == Some(Limit::Budget) && source.batch_size().is_none() && source.takes_times()).then(
        || "has more pages than requests_per_minute allows; raise that, or lower delay_minutes".to_owned(),
    )
}
