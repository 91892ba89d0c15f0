//! Keeps apart the items that share a link, such as a company's page. Pure.
//!
//! A link identifies the first item that had it, its owner, and any other item gets its own id. Many feeds change an item's
//! guid, so another guid alone does not make another item: it does within one response, or if the source's guids are stable.

use std::cmp::Reverse;
use std::collections::{HashMap, HashSet};

use chrono::{DateTime, Utc};

use super::decide::{FoundItem, is_sent};
use crate::collect::news_revision::Known;
use crate::config::Dataset;
use crate::input::error::{InputErrors, quoted};
use crate::input::feeds::{FeedItem, SHARED_LINK};

/// Gives its own id to each of `items` whose link belongs to another item, stored or among them. `sender` is who sent
/// them to the inbox. Returns an error for each item that cannot be told from an earlier one of its document.
pub(in crate::collect) fn tell_apart(
    items: &mut [FoundItem],
    known: &HashMap<String, Known>,
    dataset: &Dataset,
    sender: Option<&str>,
) -> InputErrors {
    tell_days_apart(items, known, dataset);
    // An item that is stored under its own id keeps that id.
    use_own_ids(items, |own_id| known.contains_key(own_id));
    let mut by_link = HashMap::<&str, Vec<&FoundItem>>::new();
    for found in &*items {
        by_link.entry(&found.item.item_id).or_default().push(found);
    }
    let mut others = HashSet::new();
    for (link, sharing) in by_link {
        // A feed takes a link over from a sender.
        let owner = match known.get(link).filter(|stored| sender.is_some() || !is_sent(&stored.feed)) {
            // A sender adds no item to the link of somebody else.
            Some(stored) if stored.sender.as_deref() != sender => continue,
            Some(stored) => Owner::stored(stored, &sharing, dataset),
            None => Owner::first(sharing[0]),
        };
        others.extend(owner.others(&sharing, dataset));
    }
    use_own_ids(items, |own_id| others.contains(own_id));
    collisions(items)
}

/// A title identifies the first item that had nothing else. On another day it is another item.
fn tell_days_apart(items: &mut [FoundItem], known: &HashMap<String, Known>, dataset: &Dataset) {
    let day = |at: DateTime<Utc>| at.with_timezone(&dataset.zone).date_naive();
    let mut first_days = HashMap::new();
    for FoundItem { item, .. } in items {
        let Some((id, at)) = item.id_of_day.clone().zip(item.published_at) else { continue };
        let first = known.get(&item.item_id).map_or(at, |stored| stored.published_at);
        if known.contains_key(&id) || *first_days.entry(item.item_id.clone()).or_insert(day(first)) != day(at)
        {
            item.item_id = id;
        }
    }
}

fn use_own_ids(items: &mut [FoundItem], is_apart: impl Fn(&String) -> bool) {
    for FoundItem { item, .. } in items {
        if let Some(own_id) = item.own_id.clone().filter(&is_apart) {
            item.item_id = own_id;
        }
    }
}

/// The item that a link identifies.
struct Owner<'a> {
    own_id: Option<&'a str>,
    title: &'a str,
    published_at: Option<DateTime<Utc>>,
    /// Only this source's guids can be compared with the owner's.
    source: Option<&'a str>,
}

/// What an item has in common with the owner of its link. The fields are ordered by their weight.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Likeness {
    guid: bool,
    title: bool,
    time: bool,
}

impl<'a> Owner<'a> {
    fn stored(stored: &'a Known, sharing: &[&'a FoundItem], dataset: &Dataset) -> Self {
        let of_its_source = sharing.iter().find(|found| found.is_from_first_source(stored, &dataset.name));
        Self {
            own_id: stored.own_id.as_deref(),
            title: &stored.title,
            published_at: Some(stored.published_at),
            source: of_its_source.map(|found| found.origin.source.as_str()),
        }
    }

    fn first(FoundItem { origin, item, .. }: &'a FoundItem) -> Self {
        Self {
            own_id: item.own_id.as_deref(),
            title: &item.title,
            published_at: item.published_at,
            source: Some(&origin.source),
        }
    }

    /// Returns the own ids of the items that are `sharing` the link and are not the owner.
    fn others(&self, sharing: &[&FoundItem], dataset: &Dataset) -> Vec<String> {
        let mut sharing: Vec<_> =
            sharing.iter().filter_map(|found| Some((found.item.own_id.as_ref()?, *found))).collect();
        sharing.sort_by_key(|(_, found)| Reverse(self.likeness(&found.item)));
        // A folder may still have the earlier texts of the owner. They go where its current text goes.
        let alike: HashSet<_> = sharing
            .iter()
            .filter(|(_, found)| self.may_be(found, dataset))
            .map(|(own_id, _)| *own_id)
            .collect();
        let (mut closest_by_response, mut others) = (HashMap::new(), Vec::new());
        for (own_id, found) in sharing {
            let closest = closest_by_response.entry(found.feed()).or_insert(&found.item);
            if !alike.contains(own_id) || !is_repeated(closest, &found.item) {
                others.push(own_id.clone());
            }
        }
        others
    }

    fn may_be(&self, found: &FoundItem, dataset: &Dataset) -> bool {
        let name = found.origin.source.as_str();
        let has_stable_guid = self.own_id.is_some()
            && self.source == Some(name)
            && dataset.news.iter().any(|source| source.name == name && source.stable_guids);
        let Likeness { guid, title, time } = self.likeness(&found.item);
        guid || if has_stable_guid { title && time } else { title || time }
    }

    fn likeness(&self, item: &FeedItem) -> Likeness {
        Likeness {
            guid: self.own_id == item.own_id.as_deref(),
            title: self.title == item.title,
            time: self.published_at == item.published_at,
        }
    }
}

/// Whether a response lists one item twice. The BBC's feeds do so under two guids.
fn is_repeated(one: &FeedItem, other: &FeedItem) -> bool {
    one.own_id == other.own_id
        || (one.text_digest == other.text_digest && one.published_at == other.published_at)
}

/// Reports each item that still has the id of another in its document, since only the first is stored.
fn collisions(items: &[FoundItem]) -> InputErrors {
    let (mut first_with_id, mut errors) = (HashMap::new(), InputErrors::default());
    for found @ FoundItem { origin, item, .. } in items {
        let first = first_with_id.entry(&item.item_id).or_insert(found);
        if first.item.own_id != item.own_id
            && first.item.text_digest != item.text_digest
            && first.feed() == found.feed()
        {
            errors.push(origin.left_out(None, None, format!("{} {SHARED_LINK}", quoted(&item.title))));
        }
    }
    errors
}
