//! Compares the news about a move with each other: what several say weighs more, and what others speak against less.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use rust_decimal::Decimal;

use super::{Item, Move};
use crate::explain::evidence::News;
use crate::explain::relevance::{Basis, Role, tenths};

/// Headlines are about one subject if they share this many keywords.
const SHARED_KEYWORDS_MIN: usize = 2;
/// So many headlines are "several".
const COVERAGE_MIN: usize = 3;
/// They must also be one in so many of the fresh ones: a large company has three headlines on anything.
const COVERAGE_SHARE: usize = 4;
/// Only the freshest are compared, since each is compared with each.
const COMPARED_MAX: usize = 200;

/// Gives [`Basis::Coverage`] to the fresh headlines about a subject that several share.
pub(super) fn find_coverage(of: &Move<'_>, items: &mut [Item]) {
    let freshness = |item: &Item| of.period.freshness(item.news.published_at, &of.moving);
    let mut fresh: Vec<&mut Item> = items
        .iter_mut()
        .filter(|item| {
            item.is_about_company && item.headline.names_the_company() && !item.headline.looks_back()
        })
        .filter(|item| !item.news.time_unknown && freshness(item) >= tenths(5))
        .filter(|item| !of.is_recap(&item.headline, item.news.published_at))
        .collect();
    fresh.sort_by_key(|item| Reverse(freshness(item)));
    fresh.truncate(COMPARED_MAX);
    // Copies of a headline in several feeds count once.
    let distinct: BTreeMap<_, _> =
        fresh.iter().map(|item| (item.keywords.clone(), item.news.clone())).collect();
    let direction = of.key.direction;
    for item in fresh {
        let same = distinct
            .iter()
            .filter(|(keywords, _)| keywords.intersection(&item.keywords).count() >= SHARED_KEYWORDS_MIN);
        let same: Vec<&News> = same.map(|(_, news)| news).collect();
        let with = same.iter().filter(|news| news.tone == direction.into()).count();
        let against = same.iter().filter(|news| news.tone.opposes(direction)).count();
        let has_event = same.iter().any(|news| news.event_kind != "OTHER");
        if same.len() >= COVERAGE_MIN.max(distinct.len().div_ceil(COVERAGE_SHARE))
            && (with > against || (against == 0 && has_event))
            && !item.news.tone.opposes(direction)
            && item.news.basis != Some(Basis::Report)
        {
            let weight = (tenths(7) * freshness(item)).max(item.news.weight);
            item.news = of.judged(item.news.clone(), weight, Some(Basis::Coverage));
        }
    }
}

/// Makes mentions of the items that the rest of the evidence speaks against.
pub(super) fn demote_doubtful(of: &Move<'_>, items: &mut [Item]) {
    // Providers tag generously, so a tag alone counts only for want of anything else.
    if items.iter().any(|item| !item.is_only_tagged) {
        demote(items, |item| item.is_only_tagged);
    }
    // Feeds are late, so an event may follow its move. But this move has another explanation.
    if of.follows_market {
        let is_late = |news: &News| news.role == Role::Cause && news.published_at > of.moving.end;
        demote(items, |item| item.news.basis == Some(Basis::Event) && is_late(&item.news));
    }
    // "Acme wins an order" is no cause of a bounce on a day of "Acme plunges after its results".
    let news = items.iter().map(|item| &item.news);
    let contrary = news.filter(|one| one.role == Role::Contrary && !of.period.is_eve(one.published_at));
    let contrary = contrary.map(|one| one.weight).max();
    demote(items, |item| item.news.role == Role::Cause && Some(item.news.weight) < contrary);
}

/// Sorts by role, basis and weight. A cause weighs up to twice as much if other headlines have its subject.
pub(super) fn rank(of: &Move<'_>, items: &mut [Item]) {
    let witnesses = items.iter().filter(|item| match item.news.role {
        Role::Cause => true,
        Role::Contrary => false,
        Role::Mention => item.headline.names_the_company(),
    });
    let distinct: BTreeSet<_> = witnesses.map(|item| &item.keywords).collect();
    let mut headlines_with = BTreeMap::<String, usize>::new();
    for keyword in distinct.into_iter().flatten() {
        *headlines_with.entry(keyword.clone()).or_default() += 1;
    }
    let support = |item: &Item| {
        let counts = item.keywords.iter().filter_map(|keyword| headlines_with.get(keyword));
        counts.max().filter(|_| item.news.role == Role::Cause).map_or(0, |count| count - 1)
    };
    let full_support = items.iter().map(support).fold(COVERAGE_MIN, usize::max);
    items.sort_by_cached_key(|item| {
        let News { role, basis, weight, published_at, .. } = item.news;
        // A sector need not be that of a company which its headline does not name.
        let basis = if item.headline.names_the_company() { basis } else { basis.and(Some(Basis::Event)) };
        let weight = weight * Decimal::from(full_support + support(item));
        (role, basis, Reverse(weight), (published_at - of.key.at).abs())
    });
}

/// A report stays what it is: it states the move itself.
fn demote(items: &mut [Item], is_doubtful: impl Fn(&Item) -> bool) {
    for item in items.iter_mut().filter(|item| item.news.basis != Some(Basis::Report) && is_doubtful(item)) {
        (item.news.role, item.news.basis) = (Role::Mention, None);
    }
}
