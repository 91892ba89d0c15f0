//! Keeps apart the items that share a link, such as a company's page. Pure.
//!
//! A link identifies the first item that had it. An item with another guid, another title and another time gets its own id.

use std::collections::{HashMap, HashSet};

use super::decide::{FoundItem, is_sent};
use crate::collect::news_revision::Known;
use crate::input::error::{InputErrors, quoted};
use crate::input::feeds::{FeedItem, SHARED_LINK};

/// Gives its own id to each of `items` whose link belongs to another item, stored or among them. `sender` is who sent
/// them to the inbox. Returns an error for each item that cannot be told from an earlier one of its document.
pub(in crate::collect) fn tell_apart(
    items: &mut [FoundItem],
    known: &HashMap<String, Known>,
    sender: Option<&str>,
) -> InputErrors {
    // A feed takes a link over from a sender.
    let stored =
        |item: &FeedItem| known.get(&item.item_id).filter(|one| sender.is_some() || !is_sent(&one.feed));
    // A folder may still have the earlier texts of a stored item. They go where its current text goes.
    let stored_under_link: HashSet<String> = items
        .iter()
        .filter(|found| stored(&found.item).is_some_and(|stored| keeps_link(&found.item, stored, sender)))
        .filter_map(|found| found.item.own_id.clone())
        .collect();

    let (mut first_with_link, mut errors) = (HashMap::<String, &FoundItem>::new(), InputErrors::default());
    for found in items {
        let (item, first) = (&found.item, first_with_link.get(&found.item.item_id));
        let is_apart = |own_id: &String| match stored(item) {
            _ if known.contains_key(own_id) => true,
            Some(_) => !stored_under_link.contains(own_id),
            None => first.is_some_and(|first| {
                first.item.own_id != item.own_id
                    && first.item.title != item.title
                    && first.item.published_at != item.published_at
            }),
        };
        if let Some(own_id) = item.own_id.clone().filter(is_apart) {
            found.item.item_id = own_id;
        } else if let Some(first) = first {
            if first.feed() == found.feed()
                && first.item.own_id != item.own_id
                && first.item.text_digest != item.text_digest
            {
                errors.push(found.origin.left_out(
                    None,
                    None,
                    format!("{} {SHARED_LINK}", quoted(&item.title)),
                ));
            }
        } else {
            first_with_link.insert(item.item_id.clone(), found);
        }
    }
    errors
}

/// Whether `item` is a text of what is `stored` under its link. A sender adds no item to the link of somebody else.
fn keeps_link(item: &FeedItem, stored: &Known, sender: Option<&str>) -> bool {
    stored.own_id == item.own_id
        || stored.title == item.title
        || Some(stored.published_at) == item.published_at
        || stored.sender.as_deref() != sender
}
