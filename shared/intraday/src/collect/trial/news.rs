//! Which of a source's news items would be stored.

use std::collections::{HashMap, HashSet};

use chrono::{DateTime, Utc};
use url::Url;

use super::{SHOWN, Trial};
use crate::collect::news::decide::FoundItem;
use crate::collect::news::links::tell_apart;
use crate::input::error::InputErrors;
use crate::input::feeds::{self, FeedItem};
use crate::input::sources::{Fetched, read_each};
use crate::instant;

pub(super) fn examine(trial: &mut Trial, fetched: Fetched, now: DateTime<Utc>) {
    let (mut items, mut errors) = (Vec::new(), InputErrors::default());
    let is_read = read_each(trial.source, fetched, &mut trial.errors, |document, origin| {
        let feed = feeds::read(&document.bytes, origin, trial.source, trial.dataset);
        items.extend(feed.items.into_iter().map(|item| FoundItem::new(origin, item)));
        errors.append(feed.errors);
    });
    trial.has_failed |= !is_read;
    trial.errors.append(errors);

    trial.errors.append(tell_apart(&mut items, &HashMap::new(), trial.dataset, None));
    let mut items: Vec<_> = items.into_iter().map(|found| found.item).collect();
    let mut seen = HashSet::new();
    items.retain(|item| seen.insert(item.item_id.clone()));
    let early = items.extract_if(.., |item| item.published_at.is_some_and(|at| at > now)).count();
    if early > 0 {
        trial
            .remark(format!("{early} items are dated in the future and would wait until then; check `zone`"));
    }
    trial.rows = items.len();
    trial.lines.extend(items.iter().take(SHOWN).map(shown));
}

fn shown(item: &FeedItem) -> String {
    let published = item
        .published_at
        .filter(|_| item.has_time)
        .map_or_else(|| "without a time".to_owned(), instant::text);
    let tags =
        if item.symbols.is_empty() { String::new() } else { format!(" tagged {}", item.symbols.join(", ")) };
    format!("{published} {} {}{tags}", item.title, item.link.as_ref().map_or("without a link", Url::as_str))
}
