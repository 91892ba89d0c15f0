//! Collects the news of one run: each text of each item once, whichever feed it comes from.

mod commit;
pub(super) mod cursor;
pub(super) mod decide;
mod fetch;
pub(super) mod links;
mod rounds;
mod span;

use std::collections::HashMap;

use chrono::{DateTime, Utc};
use decide::{FoundItem, INBOX, REVISIONS_A_DAY_MAX, TextDecision, decide, time_undated, with_stored_ids};
use tailcar::artifact::objects::ObjectWriter;
use tailcar::lambda::time_left::TimeLeft;

use super::run::{CollectError, Run, TIME_NEEDED};
use crate::collect::news_revision::{self, Known};
use crate::input::error::{InputError, Origin, quoted};
use crate::input::feeds;
use crate::input::feeds::FeedItem;
use crate::input::feeds::document::ItemDocument;

/// At most this many new texts go into one artifact and one transaction.
const NEW_MAX: usize = 1_000;

impl<A: ObjectWriter> Run<'_, A> {
    /// Collects the new texts of items that were published by the end of the newest window. What does not fit
    /// into this run is left to the next.
    pub(super) async fn collect_news(&mut self) -> Result<(), CollectError> {
        let Some(until) = self.plan.news_until else { return Ok(()) };
        let (items, statuses) = self.fetch_news(until).await;
        if !self.time.allows(TIME_NEEDED) {
            self.report.items.left = items.len();
            return Ok(());
        }
        self.store_news(items, until, self.clock, self.time).await?;
        // Only now, so that a run that dies or leaves items does not use up a source's interval.
        if self.report.items.left == 0 { self.record_news_sources(statuses).await } else { Ok(()) }
    }

    /// Stores the new texts of `document`, a feed that somebody sent.
    pub(super) async fn receive_news(&mut self, document: &[u8]) -> Result<(), CollectError> {
        let origin = Origin::new(INBOX.0, INBOX.1);
        let feed = feeds::parse(document, &origin, self.dataset);
        self.report.errors.append(feed.errors);
        let found = |mut item: FeedItem| {
            // Its sender's clock may be ahead, and no later run will see it.
            item.published_at = item.published_at.map(|at| at.min(self.clock));
            FoundItem::new(&origin, item)
        };
        let items = feed.items.into_iter().map(found).collect();
        // What is sent is never older than what is stored.
        self.store_news(items, self.clock, DateTime::<Utc>::MAX_UTC, self.time).await
    }

    /// Stores the new texts of `items`, which were fetched after `fetched_after`: one batch, and more while there is `time`.
    async fn store_news(
        &mut self,
        mut items: Vec<FoundItem>,
        until: DateTime<Utc>,
        fetched_after: DateTime<Utc>,
        time: TimeLeft,
    ) -> Result<(), CollectError> {
        let ids = items.iter().flat_map(|FoundItem { item, .. }| {
            item.id_without_link.iter().chain(&item.own_id).chain(&item.id_of_day).chain([&item.item_id])
        });
        let ids: Vec<&str> = ids.map(String::as_str).collect();
        let known = news_revision::known(&self.collector.db, &ids, self.sender).await?;
        let texts: Vec<&str> = items.iter().map(|found| found.item.text_digest.as_str()).collect();
        let copies = news_revision::copies(&self.collector.db, &texts, self.sender).await?;
        self.report.errors.append(links::tell_apart(&mut items, &known, self.dataset, self.sender));
        let mut items = with_stored_ids(items, &known, &self.dataset.name);
        time_undated(&mut items, &known, self.dataset, until);
        let items = one_each(items, &known, &self.dataset.name);
        let mut new = self.new_texts(items, &known, copies, until, fetched_after);
        self.report.items.left = new.len();
        for batch in new.chunks_mut(NEW_MAX) {
            // Sorted, so that two collectors of the same feed lock rows in the same order and cannot deadlock.
            batch.sort_by(|a, b| (&a.item_id, &a.revision).cmp(&(&b.item_id, &b.revision)));
            self.commit_news(batch).await?;
            self.report.items.left -= batch.len();
            if !time.allows(TIME_NEEDED) {
                break;
            }
        }
        Ok(())
    }

    /// Returns the new texts and counts the others. `until` replaces a missing publication date.
    fn new_texts(
        &mut self,
        items: Vec<FoundItem>,
        known: &HashMap<String, Known>,
        mut copies: HashMap<String, i64>,
        until: DateTime<Utc>,
        fetched_after: DateTime<Utc>,
    ) -> Vec<ItemDocument> {
        let (dataset, report, mut new) = (&self.dataset.name, &mut self.report.items, Vec::new());
        for found in items {
            if found.item.published_at.is_some_and(|at| at > until) {
                report.not_yet_published += 1;
                continue;
            }
            let known = known.get(&found.item.item_id);
            let copies = copies.entry(found.item.text_digest.clone()).or_default();
            match decide(&found, known, *copies, dataset, self.sender, fetched_after) {
                TextDecision::New(revision) => {
                    *copies += i64::from(known.is_none());
                    new.push(ItemDocument::new(&found.item, revision, dataset, &found.feed(), until));
                }
                TextDecision::Known => report.known += 1,
                TextDecision::OfAnotherSource => report.of_other_sources += 1,
                TextDecision::TooManyEdits => self.report.errors.push(left_out(&found, "was changed")),
                TextDecision::TooManyCopies => self.report.errors.push(left_out(&found, "changed its URL")),
            }
        }
        new
    }
}

/// Each item once, ordered by publication; items without a date come first. If several sources have an item,
/// takes it from the one that had it first, otherwise from the first one in the configuration.
fn one_each(mut items: Vec<FoundItem>, known: &HashMap<String, Known>, dataset: &str) -> Vec<FoundItem> {
    let is_from_first_source = |found: &FoundItem| {
        known.get(&found.item.item_id).is_some_and(|known| found.is_from_first_source(known, dataset))
    };
    items.sort_by_cached_key(|found| !is_from_first_source(found));
    let (mut distinct, mut places) = (Vec::<FoundItem>::new(), HashMap::new());
    for mut found in items {
        let place = *places.entry(found.item.item_id.clone()).or_insert(distinct.len());
        if let Some(first) = distinct.get_mut(place) {
            // Some providers tag an item only with the symbol that they were asked for.
            found.item.symbols.retain(|symbol| !first.item.symbols.contains(symbol));
            first.item.symbols.append(&mut found.item.symbols);
        } else {
            distinct.push(found);
        }
    }
    distinct.sort_by_key(|found| found.item.published_at);
    distinct
}

/// Reports a text that is left out. `did` is what happened too often.
fn left_out(found: &FoundItem, did: &str) -> InputError {
    let title = quoted(&found.item.title);
    let message =
        format!("{title} {did} {REVISIONS_A_DAY_MAX} times within a day; further changes are skipped");
    found.origin.left_out(None, None, message)
}
