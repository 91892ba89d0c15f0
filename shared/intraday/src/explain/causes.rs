//! Chooses the causes of a move among the news about its symbol. Pure, and independent of the order of the news.
//!
//! Each item gets the strongest [`Basis`] that it has, or remains a mention: no cause is better than a wrong one.

mod compare;

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use chrono::{DateTime, Utc};
use rust_decimal::Decimal;

use super::evidence::{News, TAGGED};
use super::headline::{Headline, Mover, split_publisher};
use super::relevance::{Basis, Period, Role, WEIGHT_MIN, closeness, strength, tenths};
use super::tone::Tone;
use super::trigger::TriggerKey;
use crate::input::tags;

/// Only this many items are cited, the most telling ones.
pub(super) const NEWS_MAX: usize = 8;

/// What is to be explained.
#[derive(Debug)]
pub struct Move<'a> {
    pub key: &'a TriggerKey,
    pub names: &'a [String],
    pub period: Period,
    /// From the reference to the end of the crossing's minute.
    pub moving: Range<DateTime<Utc>>,
    /// The market accounts for it.
    pub follows_market: bool,
}

/// A finding as a mention without a weight.
#[derive(Clone, Debug)]
pub struct Found {
    pub news: News,
    pub passage: String,
    /// It is the headline's, or a model's. Rules cannot tell a text's event from its background.
    pub is_foreground: bool,
    /// The tickers that the provider sent with its item.
    pub tags: Vec<String>,
}

struct Item {
    news: News,
    headline: Headline,
    keywords: BTreeSet<String>,
    is_about_company: bool,
    /// Neither its headline nor its text names the company.
    is_only_tagged: bool,
}

/// Each headline once, the most telling first.
pub fn most_telling(of: &Move<'_>, findings: Vec<Found>) -> Vec<News> {
    let mut by_item = BTreeMap::<String, Vec<Found>>::new();
    for found in findings {
        by_item.entry(found.news.item_id.clone()).or_default().push(found);
    }
    let mut items: Vec<Item> = by_item.into_values().filter_map(|findings| of.item(findings)).collect();
    compare::find_coverage(of, &mut items);
    compare::demote_doubtful(of, &mut items);
    compare::rank(of, &mut items);

    let mut cited = BTreeSet::new();
    let news = items.into_iter().map(|item| item.news);
    news.filter(|one| cited.insert(split_publisher(&one.title).0.to_lowercase())).take(NEWS_MAX).collect()
}

impl Move<'_> {
    fn item(&self, findings: Vec<Found>) -> Option<Item> {
        let headline = Headline::new(&findings.first()?.news.title, &self.key.symbol, self.names);
        let is_of_others = !self.key.is_market()
            && tags::are_of_others(&findings.first()?.tags, &self.key.symbol, self.names);
        let is_about_company =
            !(self.key.is_market() || is_of_others || headline.is_opinion() || headline.is_about_another());
        let is_only_tagged = findings.iter().all(|found| found.news.matched.starts_with(TAGGED));
        let events = findings.into_iter().map(|found| self.event(found, &headline, is_about_company));
        // By weight alone, so that no side remark makes a contrary item a cause.
        let mut news = events.min_by_key(|news| (news.basis.is_none(), Reverse(news.weight)))?;
        if let Some((tone, weight)) = self.report(&headline, news.published_at).filter(|_| !is_of_others) {
            news = self.judged(News { tone, ..news }, weight, Some(Basis::Report));
        }
        Some(Item { news, keywords: headline.keywords(), headline, is_about_company, is_only_tagged })
    }

    fn event(
        &self,
        Found { news, passage, is_foreground, .. }: Found,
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
        let is_old = headline.looks_back() || self.is_recap(headline, news.published_at);
        let is_event = is_foreground && is_about_company && !is_old && tone != Tone::Unclear;
        self.judged(News { tone, ..news }, weight, is_event.then_some(Basis::Event))
    }

    /// The tone and the weight of a headline that tells of a move and its reason.
    fn report(&self, headline: &Headline, published_at: DateTime<Utc>) -> Option<(Tone, Decimal)> {
        let is_eve = self.period.is_eve(published_at);
        // In the evening only a company has a move that goes on the next day: that after the close.
        let (report, weight, moving) = match (self.key.is_market(), headline.report(Mover::Company)) {
            (false, Some(own)) if !is_eve => (own, Decimal::ONE, self.moving.clone()),
            (false, Some(own)) if !self.is_recap(headline, published_at) => {
                (own, tenths(7), self.moving.clone())
            }
            _ if is_eve => return None,
            (false, _) => (headline.report(Mover::Sector)?, tenths(6), self.moving.clone()),
            // The market gets another reason every few hours, so only the end of its move counts.
            (true, _) => (headline.report(Mover::Market)?, tenths(6), self.key.at..self.moving.end),
        };
        let freshness = self.period.freshness_of_report(published_at, &moving);
        report.has_reason.then(|| (report.direction.into(), weight * freshness))
    }

    /// Whether a headline tells of the session before.
    fn is_recap(&self, headline: &Headline, published_at: DateTime<Utc>) -> bool {
        (self.period.is_eve(published_at) && headline.is_recap())
            || (self.period.is_day_off(published_at) && headline.report(Mover::Company).is_some())
    }

    fn judged(&self, news: News, weight: Decimal, basis: Option<Basis>) -> News {
        let weight = weight.round_dp(2).normalize();
        let basis = basis.filter(|_| weight >= WEIGHT_MIN && !news.time_unknown);
        let role = match basis {
            None => Role::Mention,
            Some(_) if news.tone.opposes(self.key.direction) => Role::Contrary,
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

#[cfg(test)]
mod tests;
