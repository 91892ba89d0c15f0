//! What to do with a text, given what is stored of its item.

use std::collections::{HashMap, HashSet};

use chrono::{DateTime, Utc};
use tailcar::job::identity::sha256_hex;

use crate::collect::news_revision::Known;
use crate::config::Dataset;
use crate::input::error::Origin;
use crate::input::feeds::FeedItem;

/// The source and file of what is sent to the inbox.
pub(super) const INBOX: (&str, &str) = ("sent", "document");

pub(super) fn is_sent(feed: &str) -> bool {
    feed.split_once('/') == Some(INBOX)
}

/// An item and the document it was found in.
#[derive(Clone, Debug)]
pub(in crate::collect) struct FoundItem {
    pub origin: Origin,
    pub item: FeedItem,
    /// The document is a live feed that was also fetched whole at its last turn.
    pub is_followed: bool,
}

impl FoundItem {
    pub fn new(origin: &Origin, item: FeedItem) -> Self {
        Self { origin: origin.clone(), item, is_followed: false }
    }

    /// The document's name in the database.
    pub(super) fn feed(&self) -> String {
        format!("{}/{}", self.origin.source, self.origin.file)
    }

    /// Only the source that had an item first may change it.
    pub(super) fn is_from_first_source(&self, known: &Known, dataset: &str) -> bool {
        let file = known.feed.strip_prefix(&self.origin.source);
        known.dataset == dataset && file.is_some_and(|file| file.starts_with('/'))
    }
}

/// Times the undated items that have appeared in a followed feed since its previous fetch: they were published just now.
/// An edit changes no item's time.
pub(super) fn time_undated(
    items: &mut [FoundItem],
    known: &HashMap<String, Known>,
    dataset: &Dataset,
    now: DateTime<Utc>,
) {
    // A stored item shows that the previous fetch was of this feed, and not of another URL or other symbols.
    let (mut sizes, mut with_stored) = (HashMap::<_, usize>::new(), HashSet::new());
    for found in &*items {
        *sizes.entry(found.feed()).or_default() += 1;
        with_stored.extend(known.contains_key(&found.item.item_id).then(|| found.feed()));
    }
    for found in items.iter_mut().filter(|found| found.item.published_at.is_none()) {
        let is_one_feed = dataset
            .news
            .iter()
            .any(|source| source.name == found.origin.source && source.batch_size().is_none());
        let was_fetched = with_stored.contains(&found.feed()) || is_one_feed && sizes[&found.feed()] == 1;
        (found.item.published_at, found.item.has_time) = match known.get(&found.item.item_id) {
            Some(stored) => (Some(stored.published_at.min(now)), stored.has_time),
            None => (None, found.is_followed && was_fetched),
        };
    }
}

/// Gives an item that was stored before its link could be read the id that it got then.
pub(super) fn with_stored_ids(
    mut items: Vec<FoundItem>,
    known: &HashMap<String, Known>,
    dataset: &str,
) -> Vec<FoundItem> {
    let mut heirs = HashMap::new();
    for found in items.iter_mut().filter(|found| !known.contains_key(&found.item.item_id)) {
        let Some(stored) = found.item.id_without_link.as_ref().and_then(|id| known.get(id)) else { continue };
        // Headlines such as "Market wrap" come back each day.
        let is_same = match found.item.published_at {
            Some(published_at) => published_at <= stored.collected_at,
            None => stored.head == revision(&found.item.text_digest, stored.previous.as_deref()),
        };
        if is_same
            && found.is_from_first_source(stored, dataset)
            && *heirs.entry(&stored.item_id).or_insert_with(|| found.item.item_id.clone())
                == found.item.item_id
        {
            found.item.item_id.clone_from(&stored.item_id);
        }
    }
    items
}

/// How many revisions an item may have per day, and how many items may have the same first text. Some texts and
/// addresses change with each fetch, because they hold comment counts, related links or tokens.
pub(super) const REVISIONS_A_DAY_MAX: i64 = 10;

#[derive(Debug, PartialEq, Eq)]
pub(super) enum TextDecision {
    /// New, with the name of its revision.
    New(String),
    /// It is stored already, or the item changed during this run, so that this may be an older text.
    Known,
    /// Another source or sender had the item first, and only that one may change it.
    OfAnotherSource,
    /// The item changed too often today.
    TooManyEdits,
    /// Too many items had this as their first text today: their address probably changes with each fetch.
    TooManyCopies,
}

/// `copies` is how many items had this first text today. The run started at `started_at`, before it fetched
/// anything.
pub(super) fn decide(
    found: &FoundItem,
    known: Option<&Known>,
    copies: i64,
    dataset: &str,
    sender: Option<&str>,
    started_at: DateTime<Utc>,
) -> TextDecision {
    let text = &found.item.text_digest;
    let Some(known) = known else {
        return match copies {
            // An item without an address has none that could change.
            REVISIONS_A_DAY_MAX.. if found.item.id_of_day.is_none() => TextDecision::TooManyCopies,
            _ => TextDecision::New(revision(text, None)),
        };
    };
    // Anybody may revise what an earlier release received, since it recorded no sender.
    let is_of_another_sender = known.sender.is_some() && known.sender.as_deref() != sender;
    if is_sent(&known.feed) && !is_sent(&found.feed()) {
        // A feed takes its item over, even with the same text: the sender could change that later.
        TextDecision::New(revision(text, Some(&known.head)))
    } else if known.head == revision(text, known.previous.as_deref()) || known.collected_at >= started_at {
        TextDecision::Known
    } else if is_of_another_sender || !found.is_from_first_source(known, dataset) {
        TextDecision::OfAnotherSource
    } else if known.of_today >= REVISIONS_A_DAY_MAX {
        TextDecision::TooManyEdits
    } else {
        TextDecision::New(revision(text, Some(&known.head)))
    }
}

/// Names a revision after its text and the one before it. So a text that comes back after an edit is a new
/// revision.
fn revision(text_digest: &str, previous: Option<&str>) -> String {
    previous.map_or_else(
        || text_digest.to_owned(),
        |previous| sha256_hex(format!("{text_digest}\n{previous}").as_bytes()),
    )
}
