//! Asks the sources of news that are due, and names those that fail or are stale.

use std::collections::HashSet;

use chrono::{DateTime, Utc};
use futures::future::join_all;
use tailcar::artifact::objects::ObjectWriter;

use super::decide::FoundItem;
use crate::collect::run::{CollectError, Run};
use crate::collect::status::{Status, Statuses, failure};
use crate::config::InputSource;
use crate::input::error::{InputError, InputErrors, Severity};
use crate::input::feeds;
use crate::input::sources::{Ask, Fetched, FileKind, read_each};
use crate::instant;

impl<A: ObjectWriter> Run<'_, A> {
    /// Every item of every document in the order of the sources, and the status of each source that was asked.
    pub(super) async fn fetch_news(&mut self, until: DateTime<Utc>) -> (Vec<FoundItem>, Vec<Status>) {
        let (dataset, now) = (self.dataset, self.plan.now);
        let due: Vec<_> = dataset.news.iter().filter(|source| self.statuses.is_due(source, now)).collect();
        let fetches: Vec<_> = due.iter().map(|source| self.fetch_in_turn(source, until)).collect();
        let fetched = join_all(fetches).await;
        let (mut items, mut statuses) = (Vec::new(), Vec::new());
        for (source, (fetched, next_batch)) in due.into_iter().zip(fetched) {
            let (found, status) = self.read_news(source, fetched);
            items.extend(found);
            statuses.push(Status { next_batch, ..status });
        }
        (items, statuses)
    }

    /// Returns the items that were `fetched` and the status of their source. Their errors go into the report.
    pub(super) fn read_news(&mut self, source: &InputSource, fetched: Fetched) -> (Vec<FoundItem>, Status) {
        let (dataset, now, mut items) = (self.dataset, self.plan.now, Vec::new());
        let (mut errors, mut of_feeds) = (InputErrors::default(), InputErrors::default());
        let (mut is_unreadable, mut newest) = (false, None);
        let is_read =
            read_each(std::slice::from_ref(source), vec![fetched], &mut errors, |_, document, origin| {
                let feed = feeds::read(&document.bytes, origin, source, dataset.zone);
                is_unreadable |= feed.unreadable;
                newest =
                    newest.max(feed.items.iter().map(|item| item.published_at.unwrap_or(now).min(now)).max());
                of_feeds.append(feed.errors);
                items.extend(feed.items.into_iter().map(|item| FoundItem { origin: origin.clone(), item }));
            });
        errors.append(of_feeds);
        // One broken file among good ones is reported, but is no failure of its source.
        let failure = (!is_read || (is_unreadable && newest.is_none())).then(|| failure(source, &mut errors));
        self.report.news_incomplete |= failure.is_some();
        self.report.errors.append(errors);
        let newest_at = self.statuses.newest(source, newest).unwrap_or(now);
        (items, Status { source: source.name.clone(), asked_at: now, newest_at, failure, next_batch: 0 })
    }

    /// Begins with the batch of symbols at which a limit ended the last fetch, and returns where this one ended.
    async fn fetch_in_turn(&self, source: &InputSource, until: DateTime<Utc>) -> (Fetched, i32) {
        let instruments: Vec<usize> = (0..self.dataset.instruments.len()).collect();
        let mut asks = Ask::in_batches(source, &instruments, self.since(source)..until);
        let batches = asks.len().max(1);
        let next = self.statuses.get(source).and_then(|last| usize::try_from(last.next_batch).ok());
        let first = next.unwrap_or_default() % batches;
        asks.rotate_left(first);
        let leaders: Vec<_> = asks.iter().map(|ask| ask.instruments.first().copied()).collect();
        let fetched = self.fetch(source, FileKind::News, asks).await;
        let replied: HashSet<_> =
            fetched.replies.iter().map(|reply| reply.ask.instruments.first().copied()).collect();
        let sent = leaders.iter().take_while(|leader| replied.contains(leader)).count();
        (fetched, i32::try_from((first + sent) % batches).unwrap_or_default())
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
                    format!("is stale: it has had no item after {}", instant::text(status.newest_at))
                }
                _ => continue,
            };
            self.report.errors.push(InputError::of_source(Severity::SourceFailed, &source.name, message));
            self.report.news_incomplete = true;
        }
        Ok(())
    }
}
