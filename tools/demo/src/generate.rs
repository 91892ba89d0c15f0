//! Generates a trading session: prices that drift, sudden shocks, a bad tick, and headlines that explain,
//! mislead, come late or are unrelated.
//!
//! The same seed gives the same files, byte for byte, on any machine. Companies, people and events are
//! invented.

mod feed;
mod headlines;
mod market;

use std::collections::BTreeMap;

use chrono::{DateTime, Duration, NaiveDate, NaiveTime, Utc};
use tailcar::zone::Zone;

pub use headlines::Headline;
pub use market::Shock;

/// Minutes of the session: 09:30 to 15:59.
pub const MINUTES: u32 = 390;

pub fn new_york() -> Zone {
    Zone::named("America/New_York")
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Company {
    pub symbol: &'static str,
    /// The name used in headlines.
    pub name: &'static str,
    opening_cents: i64,
    /// The standard deviation of its own move in a minute, in millionths. 1,000 is 2 % a day.
    deviation: i64,
}

pub const COMPANIES: [Company; 8] = [
    Company { symbol: "ZALQ", name: "Zalquin Energy", opening_cents: 8_412, deviation: 800 },
    Company { symbol: "VEXO", name: "Vexora Semiconductor", opening_cents: 21_377, deviation: 1_000 },
    Company { symbol: "QTRL", name: "Quantrel Software", opening_cents: 34_905, deviation: 600 },
    Company { symbol: "HLXO", name: "Halixo Therapeutics", opening_cents: 5_768, deviation: 1_200 },
    Company { symbol: "MIRV", name: "Mirvane Airlines", opening_cents: 4_231, deviation: 900 },
    Company { symbol: "BRKO", name: "Brekkado Foods", opening_cents: 11_650, deviation: 500 },
    Company { symbol: "NVRR", name: "Novurra Motors", opening_cents: 18_094, deviation: 1_100 },
    Company { symbol: "TDLN", name: "Tidelan Shipping", opening_cents: 9_923, deviation: 700 },
];

#[derive(Debug)]
pub struct Scenario {
    bars: String,
    shocks: Vec<Shock>,
    headlines: Vec<Headline>,
}

impl Scenario {
    pub fn new(seed: u64) -> Self {
        let mut random = fastrand::Rng::with_seed(seed);
        let shocks = market::plan(&mut random);
        let bars = market::bars(&mut random, &shocks);
        let headlines = headlines::write(&mut random, &shocks);
        Self { bars, shocks, headlines }
    }

    /// The start of `minute`, counted from 0. New York is four hours behind UTC on that day.
    pub fn instant(minute: u32) -> DateTime<Utc> {
        Self::date().and_time(NaiveTime::MIN).and_utc() + Duration::minutes(13 * 60 + 30 + i64::from(minute))
    }

    /// The symbol and the minute whose close is wrong.
    pub fn bad_tick() -> (&'static str, DateTime<Utc>) {
        (COMPANIES[0].symbol, Self::instant(market::BAD_TICK_MINUTE))
    }

    /// The day of the session, a Tuesday.
    pub fn date() -> NaiveDate {
        NaiveDate::from_ymd_opt(2026, 5, 12).unwrap_or_default()
    }

    /// All bars as one CSV file, with times in [`new_york`] without an offset.
    pub fn bars(&self) -> &str {
        &self.bars
    }

    /// That file as it is when `minute` has ended.
    pub fn bars_until(&self, minute: u32) -> String {
        let rows = (minute as usize + 1) * COMPANIES.len();
        self.bars.split_inclusive('\n').take(1 + rows).collect()
    }

    pub fn shocks(&self) -> &[Shock] {
        &self.shocks
    }

    /// Ordered by the minute of publication.
    pub fn headlines(&self) -> &[Headline] {
        &self.headlines
    }

    /// The feeds as published in `minute`, by file name, in RSS 2.0.
    pub fn feeds(&self, minute: u32) -> BTreeMap<&'static str, String> {
        feed::FEEDS.iter().map(|feed| (feed.file, feed::render(feed, &self.headlines, minute))).collect()
    }

    pub fn feeds_change(&self, minute: u32) -> bool {
        minute == 0 || self.headlines.iter().any(|headline| headline.changes_in(minute))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn same_seed_gives_the_same_files() {
        let (one, other) = (Scenario::new(7), Scenario::new(7));
        assert_eq!(one.bars(), other.bars());
        for minute in 0..MINUTES {
            assert_eq!(one.feeds(minute), other.feeds(minute));
        }
    }

    #[test]
    fn first_hour_settles_a_shock_of_each_verdict() {
        for seed in 0..20 {
            let shocks = market::plan(&mut fastrand::Rng::with_seed(seed));
            let early = shocks.iter().filter(|shock| shock.settled_minute() < 60);
            assert_eq!(
                early.map(Shock::verdict).collect::<Vec<_>>(),
                ["NEWS", "NO_CAUSE_FOUND", "MARKET_MOVE"]
            );
        }
    }

    #[test]
    fn another_seed_gives_another_session() {
        assert_ne!(Scenario::new(7).bars(), Scenario::new(8).bars());
    }

    #[test]
    fn every_company_has_a_bar_in_every_minute() {
        let scenario = Scenario::new(1);
        for company in COMPANIES {
            let bars = scenario.bars().lines().filter(|line| line.contains(company.symbol)).count();
            assert_eq!(bars, MINUTES as usize, "{}", company.symbol);
        }
    }

    #[test]
    fn file_of_bars_grows_by_a_minute_until_it_is_whole() {
        let scenario = Scenario::new(1);
        let second = scenario.bars_until(1);
        assert_eq!(second.matches(" 09:31:00,").count(), COMPANIES.len());
        assert!(!second.contains(" 09:32:00,"));
        assert_eq!(scenario.bars_until(MINUTES - 1), scenario.bars());
    }

    #[test]
    fn feeds_only_change_in_the_minutes_that_say_so() {
        let scenario = Scenario::new(3);
        for minute in 1..MINUTES {
            let changed = scenario.feeds(minute) != scenario.feeds(minute - 1);
            assert_eq!(changed, scenario.feeds_change(minute), "minute {minute}");
        }
    }

    #[test]
    fn session_opens_at_half_past_nine_in_new_york() {
        assert_eq!(Scenario::instant(0).to_rfc3339(), "2026-05-12T13:30:00+00:00");
        assert_eq!(Scenario::instant(MINUTES - 1).to_rfc3339(), "2026-05-12T19:59:00+00:00");
    }

    #[test]
    fn bad_tick_is_the_lowest_close_of_its_symbol() {
        let (scenario, (symbol, at)) = (Scenario::new(1), Scenario::bad_tick());
        let rows = scenario.bars().lines().map(|line| line.split(',').collect::<Vec<_>>());
        let lowest = rows
            .filter(|row| row[1] == symbol)
            .min_by_key(|row| row[5].parse::<rust_decimal::Decimal>().unwrap());
        assert_eq!(lowest.unwrap()[0], at.with_timezone(&new_york()).format("%F %T").to_string());
    }
}
