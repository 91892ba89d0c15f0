//! Compares the news about a move with each other: what several say weighs more, and what others speak against less.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use rust_decimal::Decimal;

use super::{Item, Move};
use crate::explain::evidence::News;
use crate::explain::relevance::{Basis, Role};

/// A cause has all the support that it can get from so many other headlines, unless another cause has more.
const SUPPORT_FULL: usize = 3;

/// Makes mentions of the items that the rest of the evidence speaks against.
pub(super) fn demote_doubtful(of: &Move<'_>, items: &mut [Item]) {
    let is_event = |item: &Item| item.news.basis == Some(Basis::Event);
    // Providers tag generously, so a tag alone counts only for want of anything else.
    if items.iter().any(|item| !item.is_only_tagged) {
        demote(items, |item| is_event(item) && item.is_only_tagged);
    }
    // Some headline finds a reason for any company's move, even if all others made the same.
    if !of.key.is_market() && of.market.accounts_for(of.values.r#move(), of.threshold) {
        demote(items, |item| item.news.role == Role::Cause && item.news.basis != Some(Basis::Sector));
    }
    // "Acme wins an order" is no cause of a bounce on a day of "Acme plunges after its results".
    let news = items.iter().map(|item| &item.news);
    let contrary = news.filter(|one| one.role == Role::Contrary && !of.period.is_eve(one.published_at));
    let contrary = contrary.map(|one| one.weight).max();
    demote(items, |item| {
        is_event(item) && item.news.role == Role::Cause && Some(item.news.weight) < contrary
    });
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
    let full_support = items.iter().map(support).fold(SUPPORT_FULL, usize::max);
    items.sort_by_cached_key(|item| {
        let News { role, basis, weight, published_at, .. } = item.news;
        let weight = weight * Decimal::from(full_support + support(item));
        (role, basis, Reverse(weight), (published_at - of.key.at).abs())
    });
}

fn demote(items: &mut [Item], is_doubtful: impl Fn(&Item) -> bool) {
    for item in items.iter_mut().filter(|item| is_doubtful(item)) {
        (item.news.role, item.news.basis) = (Role::Mention, None);
    }
}
