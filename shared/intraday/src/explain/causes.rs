//! Chooses the causes of a move among the news about its symbol, its sector and the market. Pure, and independent of the order of the news.
//!
//! Each item gets the strongest [`Basis`] that it has, or remains a mention: no cause is better than a wrong one.

mod compare;
mod shared;

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use chrono::{DateTime, TimeDelta, Utc};
use rust_decimal::Decimal;

use super::evidence::{Market, News, TAGGED};
use super::headline::{Headline, Mover, split_publisher};
use super::relevance::{Basis, Period, Role, WEIGHT_MIN, strength, tenths};
use super::tone::Tone;
use super::trigger::{TriggerKey, Values};
use crate::config::Dataset;
use crate::config::calendar::WINDOW;
use crate::input::tags;

/// Only this many items are cited, the most telling ones.
pub(super) const NEWS_MAX: usize = 8;
/// An event explains a move that begins within this time.
const REACTION: TimeDelta = TimeDelta::minutes(30);
/// Traders are faster than publishers, so it may also be dated this long after the move.
const WRITING: TimeDelta = TimeDelta::minutes(10);
/// Results go on being reported for longer, and seldom by chance.
const WRITING_OF_RARE: TimeDelta = TimeDelta::hours(1);
/// A report that states less than a quarter of the move tells of another. In per cent.
const STATED_MIN: Decimal = Decimal::from_parts(25, 0, 0, false, 0);

/// What is to be explained.
#[derive(Debug)]
pub struct Move<'a> {
    pub dataset: &'a Dataset,
    pub key: &'a TriggerKey,
    pub values: &'a Values,
    pub threshold: Decimal,
    pub market: &'a Market,
    pub names: &'a [String],
    pub period: Period,
}

/// A finding as a mention without a weight.
#[derive(Clone, Debug)]
pub struct Found {
    pub symbol: String,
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
    /// Neither its headline nor its text names the company.
    is_only_tagged: bool,
}

/// Each headline once, the most telling first. `findings` are those of the symbol and of the [related](Market::related) ones.
pub fn most_telling(of: &Move<'_>, findings: &[Found]) -> Vec<News> {
    let mut by_item = BTreeMap::<_, Vec<&Found>>::new();
    for found in findings.iter().filter(|found| found.symbol == of.key.symbol) {
        by_item.entry(&found.news.item_id).or_default().push(found);
    }
    let mut items: Vec<Item> = by_item.into_values().filter_map(|findings| of.item(&findings)).collect();
    compare::demote_doubtful(of, &mut items);
    items.extend(shared::causes(of, findings));
    compare::rank(of, &mut items);

    let mut cited = BTreeSet::new();
    let news = items.into_iter().map(|item| item.news);
    news.filter(|one| cited.insert(split_publisher(&one.title).0.to_lowercase())).take(NEWS_MAX).collect()
}

impl Move<'_> {
    /// From the reference to the end of the crossing's minute.
    fn moving(&self) -> Range<DateTime<Utc>> {
        self.values.reference_at..self.key.at + WINDOW
    }

    fn item(&self, findings: &[&Found]) -> Option<Item> {
        let (first, is_market) = (findings.first()?, self.key.is_market());
        let headline = Headline::new(&first.news.title, &self.key.symbol, self.names);
        let is_of_others = !is_market && tags::are_of_others(&first.tags, &self.key.symbol, self.names);
        let is_about_company =
            !(is_market || is_of_others || headline.is_opinion() || headline.is_about_another());
        let is_only_tagged = findings.iter().all(|found| found.news.matched.starts_with(TAGGED));
        let events = findings.iter().map(|found| self.event(found, &headline, is_about_company));
        // By weight alone, so that no side remark makes a contrary item a cause.
        let event = events.min_by_key(|news| (news.basis.is_none(), Reverse(news.weight)))?;
        let report = |mover| self.report(&event, &headline, mover);
        let report = match (is_market, is_of_others) {
            (true, _) => report(Mover::Market),
            (_, true) => None,
            _ => report(Mover::Company)
                .or_else(|| report(Mover::Sector).filter(|_| headline.names_the_company())),
        };
        Some(Item { news: report.unwrap_or(event), keywords: headline.keywords(), headline, is_only_tagged })
    }

    fn event(
        &self,
        Found { news, passage, is_foreground, .. }: &Found,
        headline: &Headline,
        is_about_company: bool,
    ) -> News {
        let (passage, title) = (split_publisher(passage).0, split_publisher(&news.title).0);
        let name = self.name_in(passage);
        let tone = match Tone::of(passage, name) {
            Tone::Unclear => Tone::of(title, name),
            tone => tone,
        };
        let freshness = self.period.freshness(news.published_at, &self.moving());
        let weight = news.confidence * strength(&news.event_kind, tone) * freshness;
        let is_routine = passage == title && Tone::of(&headline.without_routine(), name) != tone;
        let is_stale = is_routine || headline.looks_back() || self.is_recap(headline, news.published_at);
        let is_event = *is_foreground && is_about_company && !is_stale && tone != Tone::Unclear;
        self.judged(
            News { tone, ..news.clone() },
            weight,
            (is_event && self.is_timely(news, headline)).then_some(Basis::Event),
        )
    }

    /// A large company has some event in every night and in most hours, so only its time ties one to the move. But its own
    /// results, guidance or merger are rare, and explain the open.
    fn is_timely(&self, News { published_at, event_kind, .. }: &News, headline: &Headline) -> bool {
        let (at, moving) = (self.key.at, self.moving());
        let is_rare = match event_kind.as_str() {
            "EARNINGS" => headline.is_announcement() && headline.tells_of_results(),
            "GUIDANCE" => headline.is_announcement(),
            kind => kind == "MERGER",
        };
        if is_rare && self.period.is_at_open(moving.start) {
            return *published_at <= moving.end + WRITING_OF_RARE;
        }
        let is_traded = |at| self.values.extended_hours.is_some() || self.dataset.session_date(at).is_some();
        let began = moving.start.max(at - REACTION);
        (began - REACTION..=moving.end + WRITING).contains(published_at)
            && is_traded(*published_at)
            && is_traded(at - WINDOW)
    }

    /// `news` as a report, if its headline tells of a move of `mover` that may be this one, and gives a reason.
    fn report(&self, news: &News, headline: &Headline, mover: Mover) -> Option<News> {
        let report = headline.report(mover).filter(|report| report.has_reason)?;
        let (at, mut moving) = (news.published_at, self.moving());
        let (basis, weight) = match (mover, self.period.is_eve(at)) {
            (Mover::Company, _)
                if report.size.is_some_and(|size| size < self.values.r#move().abs() * STATED_MIN) =>
            {
                return None;
            }
            (Mover::Company, false) => (Basis::Report, Decimal::ONE),
            // In the evening only a company has a move that goes on the next day: that after the close.
            (Mover::Company, true) if !self.is_recap(headline, at) => (Basis::Report, tenths(7)),
            (_, true) => return None,
            (Mover::Sector, _) => (Basis::Sector, tenths(6)),
            (Mover::Market, _) if at < self.period.open && !self.period.is_at_open(moving.start) => {
                return None;
            }
            (Mover::Market, _) if !self.key.is_market() => (Basis::Market, tenths(6)),
            (Mover::Market, _) => {
                // The market gets another reason every few hours, so only the end of its move counts.
                moving.start = self.key.at;
                (Basis::Report, tenths(6))
            }
        };
        let weight = weight * self.period.freshness_of_report(at, &moving);
        Some(self.judged(News { tone: report.direction.into(), ..news.clone() }, weight, Some(basis)))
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
