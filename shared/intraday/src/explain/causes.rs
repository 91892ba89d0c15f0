//! Chooses the causes of a move among the news about its symbol. Pure, and independent of the order of the news.
//!
//! Each item gets the strongest [`Basis`] that it has, or remains a mention: no cause is better than a wrong one.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use chrono::{DateTime, Utc};
use rust_decimal::Decimal;

use super::evidence::News;
use super::headline::{Headline, Mover, split_publisher};
use super::relevance::{Basis, Period, Role, WEIGHT_MIN, closeness, strength, tenths};
use super::tone::Tone;
use super::trigger::TriggerKey;

/// Only this many items are cited, the most telling ones.
const NEWS_MAX: usize = 8;
/// Headlines are about one subject if they share this many keywords.
const SHARED_KEYWORDS_MIN: usize = 2;
/// So many headlines are "several".
const COVERAGE_MIN: usize = 3;
/// They must also be one in so many of the fresh ones: a large company has three headlines on anything.
const COVERAGE_SHARE: usize = 4;
/// Only the freshest are compared, since each is compared with each.
const COMPARED_MAX: usize = 200;

/// What is to be explained.
#[derive(Debug)]
pub struct Move<'a> {
    pub key: &'a TriggerKey,
    pub names: &'a [String],
    pub period: Period,
    /// From the reference to the end of the crossing's minute.
    pub moving: Range<DateTime<Utc>>,
}

/// A finding as a mention without a weight.
#[derive(Clone, Debug)]
pub struct Found {
    pub news: News,
    pub passage: String,
    /// It is the headline's, or a model's. Rules cannot tell a text's event from its background.
    pub is_foreground: bool,
}

struct Item {
    news: News,
    headline: Headline,
    is_about_company: bool,
}

/// Each item once, the most telling first.
pub fn most_telling(of: &Move<'_>, findings: Vec<Found>) -> Vec<News> {
    let mut by_item = BTreeMap::<String, Vec<Found>>::new();
    for found in findings {
        by_item.entry(found.news.item_id.clone()).or_default().push(found);
    }
    let mut items: Vec<Item> = by_item.into_values().filter_map(|findings| of.item(findings)).collect();
    of.find_coverage(&mut items);

    // "Acme wins an order" is no cause of a bounce on a day of "Acme plunges after its results".
    let news = items.iter().map(|item| &item.news);
    let contrary = news.filter(|one| one.role == Role::Contrary && !of.period.is_eve(one.published_at));
    let contrary = contrary.map(|one| one.weight).max();
    for Item { news, .. } in &mut items {
        if news.role == Role::Cause && news.basis != Some(Basis::Report) && Some(news.weight) < contrary {
            (news.role, news.basis) = (Role::Mention, None);
        }
    }
    items.sort_by_key(|Item { news, headline, .. }| {
        // A sector need not be that of a company which only the item's text names.
        let is_indirect = news.basis == Some(Basis::Report) && !headline.names_the_company();
        (news.role, is_indirect, news.basis, Reverse(news.weight), (news.published_at - of.key.at).abs())
    });
    items.into_iter().take(NEWS_MAX).map(|item| item.news).collect()
}

impl Move<'_> {
    fn item(&self, findings: Vec<Found>) -> Option<Item> {
        let headline = Headline::new(&findings.first()?.news.title, &self.key.symbol, self.names);
        let is_about_company =
            !(self.key.is_market() || headline.is_opinion() || headline.is_about_another());
        let events = findings.into_iter().map(|found| self.event(found, &headline, is_about_company));
        // By weight alone, so that no side remark makes a contrary item a cause.
        let mut news = events.min_by_key(|news| (news.basis.is_none(), Reverse(news.weight)))?;
        if let Some((tone, weight)) = self.report(&headline, news.published_at) {
            news = self.judged(News { tone, ..news }, weight, Some(Basis::Report));
        }
        Some(Item { news, headline, is_about_company })
    }

    fn event(
        &self,
        Found { news, passage, is_foreground }: Found,
        headline: &Headline,
        is_about_company: bool,
    ) -> News {
        let (passage, title) = (split_publisher(&passage).0, split_publisher(&news.title).0);
        let name = self.name_in(passage);
        let tone = match Tone::of(passage, name) {
            Tone::Unclear => Tone::of(title, name),
            tone => tone,
        };
        let is_routine = passage == title && Tone::of(&headline.without_routine(), name) != tone;
        let freshness = if is_routine {
            closeness(news.published_at, self.key.at)
        } else {
            self.period.freshness(news.published_at, &self.moving)
        };
        let weight = news.confidence * strength(&news.event_kind, tone) * freshness;
        let is_old = headline.looks_back() || (self.period.is_eve(news.published_at) && headline.is_recap());
        let is_event = is_foreground && is_about_company && !is_old && tone != Tone::Unclear;
        self.judged(News { tone, ..news }, weight, is_event.then_some(Basis::Event))
    }

    /// The tone and the weight of a headline that tells of a move and its reason.
    fn report(&self, headline: &Headline, published_at: DateTime<Utc>) -> Option<(Tone, Decimal)> {
        let is_eve = self.period.is_eve(published_at);
        // In the evening only a company has a move that goes on the next day: that after the close.
        let (report, weight, moving) = match (self.key.is_market(), headline.report(Mover::Company)) {
            (false, Some(own)) if !is_eve => (own, Decimal::ONE, self.moving.clone()),
            (false, Some(own)) if !headline.is_recap() => (own, tenths(7), self.moving.clone()),
            _ if is_eve => return None,
            (false, _) => (headline.report(Mover::Sector)?, tenths(6), self.moving.clone()),
            // The market gets another reason every few hours, so only the end of its move counts.
            (true, _) => (headline.report(Mover::Market)?, tenths(6), self.key.at..self.moving.end),
        };
        let freshness = self.period.freshness_of_report(published_at, &moving);
        report.has_reason.then(|| (report.direction.into(), weight * freshness))
    }

    /// Gives [`Basis::Coverage`] to the fresh headlines about a subject that several share.
    fn find_coverage(&self, items: &mut [Item]) {
        let freshness = |item: &Item| self.period.freshness(item.news.published_at, &self.moving);
        let mut fresh: Vec<&mut Item> = items
            .iter_mut()
            .filter(|item| {
                item.is_about_company && item.headline.names_the_company() && !item.headline.looks_back()
            })
            .filter(|item| freshness(item) >= tenths(5))
            .filter(|item| !(self.period.is_eve(item.news.published_at) && item.headline.is_recap()))
            .collect();
        fresh.sort_by_key(|item| Reverse(freshness(item)));
        fresh.truncate(COMPARED_MAX);
        let keywords: Vec<BTreeSet<String>> = fresh.iter().map(|item| item.headline.keywords()).collect();
        // Copies of a headline in several feeds count once.
        let distinct: BTreeMap<_, _> =
            keywords.iter().zip(&fresh).map(|(words, item)| (words, item.news.clone())).collect();
        for (item, own) in fresh.iter_mut().zip(&keywords) {
            let same =
                distinct.iter().filter(|(words, _)| words.intersection(own).count() >= SHARED_KEYWORDS_MIN);
            let same: Vec<&News> = same.map(|(_, news)| news).collect();
            let fitting = Tone::from(self.key.direction);
            let count = |wanted: fn(Tone, Tone) -> bool| {
                same.iter().filter(|news| wanted(news.tone, fitting)).count()
            };
            let (with, against) = (count(|tone, fitting| tone == fitting), count(is_against));
            let has_event = same.iter().any(|news| news.event_kind != "OTHER");
            if same.len() >= COVERAGE_MIN.max(distinct.len().div_ceil(COVERAGE_SHARE))
                && (with > against || (against == 0 && has_event))
                && !is_against(item.news.tone, fitting)
                && item.news.basis != Some(Basis::Report)
            {
                let weight = (tenths(7) * freshness(item)).max(item.news.weight);
                item.news = self.judged(item.news.clone(), weight, Some(Basis::Coverage));
            }
        }
    }

    fn judged(&self, news: News, weight: Decimal, basis: Option<Basis>) -> News {
        let weight = weight.round_dp(2).normalize();
        let basis = basis.filter(|_| weight >= WEIGHT_MIN);
        let role = match basis {
            None => Role::Mention,
            Some(_) if is_against(news.tone, self.key.direction.into()) => Role::Contrary,
            Some(_) => Role::Cause,
        };
        News { weight, role, basis, ..news }
    }

    /// The longest name by which `passage` calls the company, or else its symbol.
    fn name_in(&self, passage: &str) -> &str {
        let passage = passage.to_lowercase();
        let names = self.names.iter().filter(|name| passage.contains(&name.to_lowercase()));
        names.max_by_key(|name| name.len()).unwrap_or(&self.key.symbol)
    }
}

fn is_against(tone: Tone, fitting: Tone) -> bool {
    tone != fitting && tone != Tone::Unclear
}

#[cfg(test)]
mod tests;
