//! The evidence for an explanation, as it is stored: prices as texts, each piece with a number to cite.

use chrono::{DateTime, Utc};
use rust_decimal::Decimal;
use serde::{Deserialize, Serialize};

use super::Subject;
use super::closes::Close;
use super::relevance::{Basis, Role, tenths};
use super::tone::Tone;
use super::trigger::MARKET;
use crate::config::{EventKind, ExtendedHours};

/// How [`News::matched`] begins if it rests on a provider's ticker, and not on the text.
pub(crate) const TAGGED: &str = "tagged ";

/// With fewer other symbols, nothing is said about the market.
pub(crate) const OBSERVED_MIN: usize = 3;

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TriggerEvidence {
    pub subject: Subject,
    pub prices: Prices,
    /// News about the symbol, the most telling first.
    pub news: Vec<News>,
    /// Without a name, only news with the ticker can be found.
    pub has_name: bool,
    /// What the other symbols did in the same time.
    pub market: Market,
    /// `None` if the roles of the news are those that the rules gave them.
    pub choice: Option<Choice>,
}

/// A model has chosen the cause, or found none.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Choice {
    pub model: String,
}

/// The prices of the symbol around the trigger.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Prices {
    /// The price that the move is measured from.
    pub reference: Price,
    /// The close that crossed the threshold.
    pub crossing: Price,
    /// `None` if it did so within the session.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub extended_hours: Option<ExtendedHours>,
    /// The move as a signed fraction of the reference.
    #[serde(rename = "move")]
    pub change: Decimal,
    /// The smallest move that would have been reported.
    pub threshold: Decimal,
    /// The move less the market's part, if that is known.
    pub own_move: Option<Decimal>,
    /// The reference was adjusted for a declared split.
    pub split_adjusted: bool,
    /// The reference is the last price of an earlier session, but not its close.
    #[serde(skip)]
    pub misses_close: bool,
    /// The ratio of an undeclared split that would look like this move.
    pub likely_split: Option<String>,
    /// The symbols that moved together with it.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub peers: Vec<OtherMove>,
    /// The closes shortly before the crossing, oldest first.
    pub before: Vec<Price>,
    /// The close that confirmed a jump. Later ones would make the evidence depend on when it was gathered.
    pub after: Vec<Price>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Price {
    /// The window's start.
    pub at: DateTime<Utc>,
    pub close: Decimal,
}

impl From<Close> for Price {
    fn from(close: Close) -> Self {
        Self { at: close.at, close: close.price }
    }
}

/// One item about the symbol, with its strongest finding.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct News {
    pub item_id: String,
    /// The revision that was read.
    pub revision: String,
    pub feed: String,
    pub title: String,
    pub link: Option<String>,
    pub published_at: DateTime<Utc>,
    /// Its feed gave only a date, or none, so it may have come long before the move or after it.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub time_unknown: bool,
    /// As in the `event_kind` column.
    pub event_kind: String,
    /// How sure the extractor was, from 0 to 1.
    pub confidence: Decimal,
    /// The words that the finding is based on.
    pub matched: String,
    pub tone: Tone,
    /// Its strength times its freshness, from 0 to 1.
    pub weight: Decimal,
    pub role: Role,
    /// `None` for a mention, and for a model's choice.
    pub basis: Option<Basis>,
}

/// Whether a stored `event_kind` is more than a mention of the company.
pub(crate) fn is_event(event_kind: &str) -> bool {
    event_kind != EventKind::Other.as_str()
}

/// What the other symbols of the dataset did in the same time.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Market {
    /// The smallest move of another symbol that counts as the same move: half the trigger's threshold.
    pub threshold: Decimal,
    /// How many had a close at both ends of the time span.
    pub observed: usize,
    /// They are a sample of a larger market.
    pub sampled: bool,
    /// The median of their moves.
    pub median: Option<Decimal>,
    /// How many of them made the same move.
    pub moved: usize,
    /// The five that moved most.
    pub moving: Vec<OtherMove>,
    /// It stands for the market in place of the median, and is not among the others.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub benchmark: Option<Benchmark>,
}

impl Market {
    /// The market's part of a symbol's move.
    pub fn part(&self) -> Option<Decimal> {
        self.change().filter(|_| self.benchmark.is_some() || self.observed >= OBSERVED_MIN)
    }

    /// The benchmark's move, or without one the median of however few symbols.
    pub fn change(&self) -> Option<Decimal> {
        self.benchmark.as_ref().map_or(self.median, |benchmark| benchmark.change)
    }

    /// Whether the market's part is at least half of `change`.
    pub fn leads(&self, change: Decimal) -> bool {
        self.part().is_some_and(|part| {
            part.is_sign_negative() == change.is_sign_negative() && part.abs() * Decimal::TWO >= change.abs()
        })
    }

    /// Whether it also leaves less than `threshold` of `change` to be explained.
    pub fn accounts_for(&self, change: Decimal, threshold: Decimal) -> bool {
        self.leads(change) && self.part().is_some_and(|part| change.abs() - part.abs() < threshold)
    }

    /// The others that moved about as far beyond the market as `change`. Without a benchmark, the market may be just them.
    pub fn peers(&self, change: Decimal) -> impl Iterator<Item = &OtherMove> {
        let part = self.part().filter(|_| !self.leads(change)).unwrap_or_default();
        let is_known = !(self.sampled || self.benchmark.is_some() && self.leads(change));
        self.moving.iter().filter(move |other| {
            let [one, other] = [change, other.change].map(|change| (change - part).abs());
            is_known && one.min(other) >= one.max(other) * tenths(4)
        })
    }

    /// The symbols whose news may explain a company's `change` too. A sampled market has too many moves for that.
    pub fn related(&self, change: Decimal) -> Vec<&str> {
        let peers: Vec<_> = self.peers(change).map(|peer| peer.symbol.as_str()).collect();
        let is_shared = !peers.is_empty() || self.leads(change) && !self.sampled;
        peers.into_iter().chain(is_shared.then_some(MARKET)).collect()
    }
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct OtherMove {
    pub symbol: String,
    #[serde(rename = "move")]
    pub change: Decimal,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Benchmark {
    pub symbol: String,
    /// `None` if it lacks a close at either end.
    #[serde(rename = "move")]
    pub change: Option<Decimal>,
}

/// A piece of evidence with the number that the text uses to cite it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Cited<'a> {
    /// Counted from 1.
    pub number: usize,
    #[serde(flatten)]
    pub exhibit: Exhibit<'a>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(tag = "kind", rename_all = "SCREAMING_SNAKE_CASE")]
pub enum Exhibit<'a> {
    /// The symbol's own prices; always the first.
    Prices(&'a Prices),
    News(&'a News),
    /// The other symbols; always after the news.
    Market(&'a Market),
    Choice(&'a Choice),
}

impl TriggerEvidence {
    /// The news that explains the move best, if any does.
    pub fn cause(&self) -> Option<&News> {
        self.news.iter().find(|news| news.role == Role::Cause)
    }

    /// The company's newest headline that tells of an event, whether or not that explains the move.
    pub fn newest_event(&self) -> Option<&News> {
        let events = self.news.iter().filter(|news| is_event(&news.event_kind) && !news.time_unknown);
        events.max_by_key(|news| news.published_at).filter(|_| !self.subject.key.is_market())
    }

    pub fn cited(&self) -> Vec<Cited<'_>> {
        let prices = std::iter::once(Exhibit::Prices(&self.prices));
        let news = self.news.iter().map(Exhibit::News);
        let market = std::iter::once(Exhibit::Market(&self.market));
        let exhibits = prices.chain(news).chain(market).chain(self.choice.iter().map(Exhibit::Choice));
        exhibits.enumerate().map(|(index, exhibit)| Cited { number: index + 1, exhibit }).collect()
    }
}
