//! What the other symbols did during a move. Pure.
//!
//! A large market is measured on a fixed sample. So the cost does not grow with the symbols, and a correction of any
//! other symbol revises no explanation.

use chrono::{DateTime, TimeDelta, Utc};
use rust_decimal::Decimal;

use super::closes::{Close, Closes};
use super::evidence::{Benchmark, Market, OtherMove};
use super::trigger::{Direction, TriggerKey, change};

/// How long before each end of the move another symbol's close may be: not every symbol is traded in each minute.
const SLACK: TimeDelta = TimeDelta::minutes(10);
/// The median of this many moves is off by about a twelfth of their standard deviation.
pub const SAMPLE_SIZE: usize = 256;
const NAMES_MAX: usize = 5;

/// The symbols that stand for the market: one in so many, chosen by name alone, and the benchmark.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Sample<'a> {
    one_in: usize,
    benchmark: Option<&'a str>,
}

impl<'a> Sample<'a> {
    /// A power of two, so that the sample changes only when the market has doubled.
    pub fn of(symbols: usize) -> Self {
        Self { one_in: symbols.div_ceil(SAMPLE_SIZE).next_power_of_two(), benchmark: None }
    }

    pub fn with_benchmark(self, benchmark: Option<&'a str>) -> Self {
        Self { benchmark, ..self }
    }

    pub fn contains(self, symbol: &str) -> bool {
        let digest = tailcar::job::identity::sha256_hex(symbol.as_bytes());
        usize::from_str_radix(&digest[..4], 16).is_ok_and(|hash| hash % self.one_in == 0)
            || self.benchmark == Some(symbol)
    }
}

/// The moves of a sample between two minutes.
#[derive(Debug)]
pub struct Moves<'a> {
    sample: Sample<'a>,
    ascending: Vec<(Decimal, &'a str)>,
}

impl<'a> Moves<'a> {
    /// The minutes whose closes are needed for a move that begins or ends at `end`.
    pub fn minutes(end: DateTime<Utc>) -> impl Iterator<Item = DateTime<Utc>> {
        (0..=SLACK.num_minutes()).map(move |minutes| end - TimeDelta::minutes(minutes))
    }

    /// `closes` are those of `sample`. A symbol without a close at both ends is not counted.
    pub fn between(sample: Sample<'a>, closes: &'a Closes, from: DateTime<Utc>, to: DateTime<Utc>) -> Self {
        let moves = closes.iter().filter_map(|(symbol, closes)| {
            let (start, end) = (last_before(closes, from)?, last_before(closes, to)?);
            (start.at < end.at).then(|| (change(start.price, end.price), symbol.as_str()))
        });
        let mut ascending: Vec<_> = moves.collect();
        ascending.sort_unstable();
        Self { sample, ascending }
    }

    /// The market without the trigger's own symbol. Half of the trigger's `threshold` counts as the same move.
    pub fn beside(&self, key: &TriggerKey, threshold: Decimal) -> Market {
        let threshold = (threshold / Decimal::TWO).normalize();
        let mut others: Vec<_> = self
            .ascending
            .iter()
            .filter(|(_, symbol)| *symbol != key.symbol && Some(*symbol) != self.sample.benchmark)
            .collect();
        if key.direction == Direction::Up {
            others.reverse();
        }
        let observed = others.len();
        let median =
            (observed > 0).then(|| (others[(observed - 1) / 2].0 + others[observed / 2].0) / Decimal::TWO);
        let moved = others.partition_point(|(change, _)| key.direction.along(*change) >= threshold);
        let named = others[..moved.min(NAMES_MAX)].iter();
        Market {
            threshold,
            observed,
            sampled: self.sample.one_in > 1,
            median: median.map(|median| median.trunc_with_scale(6).normalize()),
            moved,
            moving: named.map(|&&(change, symbol)| OtherMove { symbol: symbol.to_owned(), change }).collect(),
            benchmark: self.sample.benchmark.map(|symbol| Benchmark {
                symbol: symbol.to_owned(),
                change: self.ascending.iter().find(|(_, one)| *one == symbol).map(|(change, _)| *change),
            }),
        }
    }
}

fn last_before(closes: &[Close], end: DateTime<Utc>) -> Option<&Close> {
    closes[..closes.partition_point(|close| close.at <= end)].last().filter(|close| close.at >= end - SLACK)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::explain::trigger::Rule;
    use crate::explain::trigger::fixture::{at, close};

    /// S0 falls from minute 20 to 50. Each symbol has a close of 200 at `from`, and its price at `to`.
    fn market(from: i64, to: i64, prices: &[&str]) -> Market {
        let series = |(number, price): (usize, &&str)| {
            (format!("S{number}"), vec![close(from, "200"), close(to, price)])
        };
        let closes = prices.iter().enumerate().map(series).collect();
        let key = TriggerKey {
            symbol: "S0".to_owned(),
            rule: Rule::ThirtyMinutes,
            direction: Direction::Down,
            at: at(50),
        };
        Moves::between(Sample::of(prices.len()), &closes, at(20), at(50)).beside(&key, Decimal::new(1, 2))
    }

    #[test]
    fn half_the_threshold_in_the_same_direction_is_the_same_move() {
        let market = market(20, 50, &["100", "199", "199.01", "210", "190"]);
        let names: Vec<_> = market.moving.iter().map(|other| &other.symbol).collect();
        assert_eq!(names, ["S4", "S1"]);
        assert_eq!((market.observed, market.median), (4, Some(Decimal::new(-4975, 6))));
    }

    #[test]
    fn all_that_moved_are_counted_and_five_are_named() {
        let market = market(20, 50, &["190"; 100]);
        assert_eq!((market.moved, market.moving.len()), (99, 5));
    }

    #[test]
    fn close_at_each_end_may_be_ten_minutes_old() {
        let observed = [(10, 40), (9, 40), (10, 39)].map(|(from, to)| market(from, to, &["100"; 2]).observed);
        assert_eq!(observed, [1, 0, 0]);
    }

    #[test]
    fn one_close_is_no_move() {
        let closes = Closes::from([("AMD".to_owned(), vec![close(20, "200")])]);
        assert_eq!(Moves::between(Sample::of(1), &closes, at(20), at(22)).ascending, []);
    }

    #[test]
    fn sample_is_a_whole_small_market_and_a_few_hundred_of_a_large_one() {
        let size = |all| (0..all).filter(|number| Sample::of(all).contains(&format!("S{number}"))).count();
        assert_eq!(size(256), 256);
        assert!([257, 800, 8_000].iter().all(|all| (100..300).contains(&size(*all))));
    }
}
