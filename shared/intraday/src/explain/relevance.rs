//! Which news count for a move, and how much: by strength, sign and age. Pure.

use std::ops::Range;

use chrono::{DateTime, TimeDelta, Utc};
use rust_decimal::Decimal;
use serde::{Deserialize, Serialize};

use super::tone::Tone;
use crate::config::Dataset;
use crate::config::calendar::WINDOW;

/// News counts for at least this long after a move, even beyond the close. Counted from the start of its last minute.
pub const AFTER: TimeDelta = TimeDelta::minutes(31);
/// And for at most this long: a day on which the clocks go back, and [`AFTER`].
pub const AFTER_MAX: TimeDelta = TimeDelta::hours(26);
/// For markets that never close, whose previous close may be a minute ago.
const BEFORE_MIN: TimeDelta = TimeDelta::hours(6);
/// Longer than any exchange's holidays.
pub const CLOSED_MAX: TimeDelta = TimeDelta::days(14);
/// News of this age, in minutes, has half its weight.
const HALF_WEIGHT_AGE: i64 = 120;
/// A report tells of the day's move, however late it is written. So many minutes after the move it has half its weight.
const HALF_WEIGHT_DELAY: i64 = 480;
/// News from before the open belongs to the session's own morning if it is younger than this.
const MORNING: TimeDelta = TimeDelta::hours(6);
/// A move after the close is reported within this time.
const NIGHT: TimeDelta = TimeDelta::hours(12);
/// Lighter news explains nothing. A name without an event, or a product without a sign, never reaches it.
pub(super) const WEIGHT_MIN: Decimal = tenths(3);

/// How news bears on a move. The most telling comes first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "SCREAMING_SNAKE_CASE")]
pub enum Role {
    /// It may have caused the move.
    Cause,
    /// It would explain the opposite move.
    Contrary,
    /// It is too weak, too vague or too old to explain any.
    Mention,
}

/// The kind of evidence that news is. The strongest comes first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "SCREAMING_SNAKE_CASE")]
pub enum Basis {
    /// The headline tells of a move and gives a reason.
    Report,
    /// It has an event and a clear tone, at a time that fits the move. Stored explanations may have the alias.
    #[serde(alias = "COVERAGE")]
    Event,
    /// It is such a report about the company's sector.
    Sector,
    /// It is such a report about the market, which has made most of the company's move.
    Market,
}

impl Basis {
    /// What texts and pages call it.
    pub fn label(self, event_kind: &str) -> String {
        match self {
            Self::Report => "report of a move".to_owned(),
            Self::Event => format!("{} event", event_kind.to_lowercase()),
            Self::Sector => "report of its sector's move".to_owned(),
            Self::Market => "report of the market's move".to_owned(),
        }
    }
}

/// The time in which news counts for a move.
#[derive(Clone, Debug)]
pub struct Period {
    pub published: Range<DateTime<Utc>>,
    pub(super) open: DateTime<Utc>,
}

impl Period {
    /// From the previous close until that of the minute `at`, and at least half an hour after it. In extended
    /// hours it ends with the next open.
    pub fn around(dataset: &Dataset, at: DateTime<Utc>) -> Self {
        let session = dataset.session_date(at);
        let close = previous_close(dataset, at).unwrap_or(at - CLOSED_MAX);
        let open = dataset.windows_between(close + WINDOW, at).next().unwrap_or(at);
        if dataset.extended_hours(at).is_some() {
            let end = dataset.windows_between(at, at + AFTER_MAX).next().unwrap_or(at + AFTER_MAX);
            return Self { published: close..end.max(at + AFTER), open };
        }
        let later = dataset.windows_between(at, at + TimeDelta::days(1));
        let last = later.take_while(|start| dataset.session_date(*start) == session).last().unwrap_or(at);
        Self { published: close.min(at - BEFORE_MIN)..(last + WINDOW).max(at + AFTER), open }
    }

    /// From 0 to 1. News is fresh while the price is `moving`, and does not age before the market opens.
    pub fn freshness(&self, published_at: DateTime<Utc>, moving: &Range<DateTime<Utc>>) -> Decimal {
        let age = (moving.start - published_at.max(self.open)).max(published_at - moving.end);
        decay(age, HALF_WEIGHT_AGE)
    }

    /// Like [`freshness`](Self::freshness), but it falls slowly after the move.
    pub fn freshness_of_report(&self, published_at: DateTime<Utc>, moving: &Range<DateTime<Utc>>) -> Decimal {
        if published_at > moving.end {
            decay(published_at - moving.end, HALF_WEIGHT_DELAY)
        } else {
            self.freshness(published_at, moving)
        }
    }

    /// Whether the minute `at` is in the first half hour of its session.
    pub(super) fn is_at_open(&self, at: DateTime<Utc>) -> bool {
        at - self.open < TimeDelta::minutes(30)
    }

    /// Whether news is of the evening or the weekend before the session.
    pub fn is_eve(&self, published_at: DateTime<Utc>) -> bool {
        published_at < self.open - MORNING
    }

    /// Whether news is of a weekend or a holiday, when no price moves.
    pub(super) fn is_day_off(&self, published_at: DateTime<Utc>) -> bool {
        self.is_eve(published_at) && published_at > self.published.start + NIGHT
    }
}

/// The last window of the session before the minute `at`, which may be outside any.
pub fn previous_close(dataset: &Dataset, at: DateTime<Utc>) -> Option<DateTime<Utc>> {
    let session = dataset.session_date(at);
    let mut earlier = (1..).map(|minutes| at - WINDOW * minutes).take_while(|start| at - *start < CLOSED_MAX);
    earlier.find(|start| dataset.session_date(*start).is_some_and(|date| Some(date) != session))
}

fn decay(age: TimeDelta, half_weight_minutes: i64) -> Decimal {
    Decimal::from(half_weight_minutes) / Decimal::from(half_weight_minutes + age.num_minutes().max(0))
}

/// From 0 to 1: how much such an event tends to move a price. The figures are a ranking, not fitted to data.
pub fn strength(event_kind: &str, tone: Tone) -> Decimal {
    let strength = tenths(match event_kind {
        "EARNINGS" | "GUIDANCE" | "MERGER" => 10,
        "PRODUCT" if tone != Tone::Bad => 5,
        "OTHER" => 2,
        _ => 8,
    });
    if tone == Tone::Unclear { strength / Decimal::TWO } else { strength }
}

pub(super) const fn tenths(count: u32) -> Decimal {
    Decimal::from_parts(count, 0, 0, false, 1)
}
