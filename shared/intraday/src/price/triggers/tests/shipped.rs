//! The rules of the shipped configuration.

use std::ops::Range;

use fastrand::Rng;
use rust_decimal::Decimal;

use super::{real_day, shipped};
use crate::config::Dataset;
use crate::explain::trigger::fixture::{at, close};
use crate::price::triggers::scan::triggers;
use crate::price::triggers::{Close, Closes};

const YESTERDAY: Range<i64> = -1_060..-1_050;

/// The end of yesterday and three hours of today. The price is 100, and from each minute in `steps` on another.
fn series(steps: &[(i64, &str)]) -> Vec<Close> {
    let price = |minute| steps.iter().rfind(|(from, _)| *from <= minute).map_or("100", |(_, price)| price);
    YESTERDAY.chain(0..180).map(|minute| close(minute, price(minute))).collect()
}

/// Each trigger as "minute symbol rule per cent". The symbols are called A, B and so on.
fn found(dataset: &Dataset, symbols: Vec<Vec<Close>>) -> Vec<String> {
    let closes: Closes = ('A'..).map(String::from).zip(symbols).collect();
    let mut found = Vec::from_iter(triggers(&closes, dataset));
    found.sort_by_key(|(key, _)| key.at);
    let lines = found.iter().map(|(key, (values, _))| {
        let percent = (values.r#move() * Decimal::ONE_HUNDRED).round_dp(1).normalize();
        format!("{} {} {} {percent}", (key.at - at(0)).num_minutes(), key.symbol, key.rule.as_str())
    });
    lines.collect()
}

fn of_steps(steps: &[(i64, &str)]) -> Vec<String> {
    found(&shipped(), vec![series(steps)])
}

/// A day with this standard deviation in thirty minutes, and a `jump` in minute 200.
fn random_walk(random: &mut Rng, deviation: f64, jump: f64) -> Vec<Close> {
    let mut price = 100.0;
    let minute = |minute| {
        let normal = (0..12).map(|_| random.f64()).sum::<f64>() - 6.0;
        price *= 1.0 + normal * deviation / 30_f64.sqrt() + if minute == 200 { jump } else { 0.0 };
        close(minute, &format!("{price:.3}"))
    };
    (0..391).map(minute).collect()
}

#[test]
fn overnight_gap_is_one_trigger() {
    assert_eq!(of_steps(&[(0, "80")]), ["0 A PREVIOUS_CLOSE -20"]);
}

/// A rise of six per cent in three hours, which goes up and down by one per cent in each minute.
fn busy_rise() -> Vec<Close> {
    let price = |minute: i64| Decimal::new(10_000 + minute.max(0) * 10 / 3 + minute.rem_euclid(2) * 100, 2);
    YESTERDAY.chain(0..180).map(|minute| close(minute, &price(minute).to_string())).collect()
}

#[test]
fn large_move_is_reported_once_however_busy_the_day() {
    let mut dataset = shipped();
    assert_eq!(found(&dataset, vec![busy_rise()]), ["123 A PREVIOUS_CLOSE 4.1"]);
    dataset.triggers.large_move = None;
    assert_eq!(found(&dataset, vec![busy_rise()]), [""; 0]);
}

#[test]
fn large_move_has_its_own_trigger_unless_the_market_made_nearly_all_of_it() {
    let beside = |others| {
        found(&shipped(), ["104.4", others, others, others].map(|price| series(&[(0, price)])).into())
    };
    assert_eq!(beside("102.5"), ["0 * PREVIOUS_CLOSE 2.5", "0 A PREVIOUS_CLOSE 4.4"]);
    assert_eq!(beside("103.5"), ["0 * PREVIOUS_CLOSE 3.5"]);
}

#[test]
fn large_move_that_began_as_the_markets_gets_one_trigger_when_it_outruns_it() {
    let own = series(&[(0, "104.1"), (60, "104.6"), (120, "105.1"), (180, "105.8"), (240, "106.5")]);
    let beside = |others| found(&shipped(), [vec![own.clone()], vec![others; 3]].concat());
    assert_eq!(beside(series(&[(0, "103.4")])), ["0 * PREVIOUS_CLOSE 3.4", "120 A PREVIOUS_CLOSE 5.1"]);
    assert_eq!(beside(own.clone()), ["0 * PREVIOUS_CLOSE 4.1"]);
}

#[test]
fn slow_fall_of_the_market_is_reported_and_again_when_it_has_doubled() {
    let steps = [(0, "99.2"), (50, "98.4"), (90, "97.6"), (130, "96.7")];
    let mut dataset = shipped();
    assert_eq!(
        found(&dataset, vec![series(&steps); 3]),
        ["50 * PREVIOUS_CLOSE -1.6", "130 * PREVIOUS_CLOSE -3.3"]
    );
    assert_eq!(found(&dataset, vec![series(&steps); 2]), [""; 0]);
    dataset.triggers.market_move = None;
    assert_eq!(found(&dataset, vec![series(&steps); 3]), [""; 0]);
}

#[test]
fn declared_split_is_no_move_and_hides_none() {
    let mut dataset = shipped();
    for symbol in ["A", "B"] {
        dataset.triggers.splits.insert((symbol.to_owned(), at(0).date_naive()), Decimal::from(4));
    }
    assert_eq!(
        found(&dataset, vec![series(&[(0, "25.1")]), series(&[(0, "20")])]),
        ["0 B PREVIOUS_CLOSE -20"]
    );
}

#[test]
fn lone_bad_tick_is_neither_a_move_nor_a_reference_wherever_it_is() {
    for minute in [YESTERDAY.start, YESTERDAY.end - 1, 0, 1, 32, 100, 179] {
        for tick in ["10", "1000", "0.000000000001", "70000000000000000000000000000"] {
            assert_eq!(of_steps(&[(minute, tick), (minute + 1, "100")]), [""; 0], "{tick} at {minute}");
        }
    }
    assert_eq!(of_steps(&[(100, "102"), (101, "100.1")]), [""; 0]);
}

#[test]
fn jump_in_the_last_bar_is_reported_once_and_is_the_previous_close() {
    let last = YESTERDAY.end - 1;
    assert_eq!(of_steps(&[(last, "92")]), ["-1051 A THIRTY_MINUTES -8"]);
    assert_eq!(of_steps(&[(last, "102"), (0, "91.8")]), ["0 A PREVIOUS_CLOSE -10"]);
    assert_eq!(
        of_steps(&[(last, "92"), (0, "82.8")]),
        ["-1051 A THIRTY_MINUTES -8", "0 A PREVIOUS_CLOSE -10"]
    );
}

#[test]
fn jump_before_a_halt_is_reported_after_three_minutes_unless_the_next_bar_takes_it_back() {
    let beside = |until: i64, reopening: Option<(i64, &str)>| {
        let halted = (0..=8).map(|minute| close(minute, if minute < 8 { "100" } else { "60" }));
        let halted = halted.chain(reopening.map(|(minute, price)| close(minute, price))).collect();
        let other = (0..391).chain(1_440..1_450).take_while(|minute| *minute <= until);
        found(&shipped(), vec![halted, other.map(|minute| close(minute, "100")).collect()])
    };
    assert_eq!(beside(10, None), [""; 0]);
    assert_eq!(beside(11, None), ["8 A THIRTY_MINUTES -40"]);
    for minute in [20, 1_445] {
        assert_eq!(beside(minute, Some((minute, "60"))), ["8 A THIRTY_MINUTES -40"]);
        assert_eq!(beside(minute, Some((minute, "100"))), [""; 0]);
    }
}

#[test]
fn gap_after_a_halt_is_measured_from_the_last_price() {
    let whole_day = |day: i64| (0..390).map(move |minute| close(day * 1_440 + minute, "100"));
    for day in [-1, -2] {
        let halted = whole_day(day).take(30).chain((0..3).map(|minute| close(minute, "60"))).collect();
        let other = [-2, -1, 0].into_iter().flat_map(whole_day).collect();
        assert_eq!(found(&shipped(), vec![halted, other]), ["0 A PREVIOUS_CLOSE -40"]);
    }
}

#[test]
fn bad_tick_hides_no_move_beside_it() {
    assert_eq!(of_steps(&[(60, "10"), (61, "100"), (70, "98")]), ["70 A THIRTY_MINUTES -2"]);
    assert_eq!(of_steps(&[(60, "90"), (61, "900"), (62, "90")]), ["62 A THIRTY_MINUTES -10"]);
}

#[test]
fn move_is_reported_once_and_again_when_it_has_doubled() {
    assert_eq!(of_steps(&[(31, "94"), (36, "89")]), ["31 A THIRTY_MINUTES -6"]);
    assert_eq!(
        of_steps(&[(31, "95.9"), (36, "70")]),
        ["31 A THIRTY_MINUTES -4.1", "36 A THIRTY_MINUTES -30"]
    );
}

#[test]
fn later_move_in_the_same_direction_is_another() {
    assert_eq!(
        of_steps(&[(50, "90"), (120, "85.5")]),
        ["50 A THIRTY_MINUTES -10", "120 A THIRTY_MINUTES -5"]
    );
}

#[test]
fn early_move_and_its_reversal_are_reported_at_once() {
    assert_eq!(
        of_steps(&[(5, "103.5"), (25, "100")]),
        ["5 A THIRTY_MINUTES 3.5", "25 A THIRTY_MINUTES -3.4"]
    );
    assert_eq!(of_steps(&[(5, "102.9")]), [""; 0]);
}

#[test]
fn fall_of_the_market_is_one_trigger_beside_those_that_fall_much_further() {
    let falls = [(60, "97"), (60, "97"), (60, "97.1"), (60, "96.8"), (62, "97"), (60, "85")];
    let found = found(&shipped(), falls.map(|step| series(&[step])).into());
    assert_eq!(found, ["60 * THIRTY_MINUTES -3", "60 F THIRTY_MINUTES -15"]);
}

#[test]
fn fall_of_the_market_is_reported_again_when_it_has_doubled() {
    let found = found(&shipped(), vec![series(&[(60, "97"), (70, "93")]); 5]);
    assert_eq!(found, ["60 * THIRTY_MINUTES -3", "70 * THIRTY_MINUTES -7"]);
}

#[test]
fn same_jump_is_a_trigger_only_for_the_calm_symbol() {
    let walks = [0.002, 0.012].map(|deviation| random_walk(&mut Rng::with_seed(1), deviation, 0.015));
    let found = found(&shipped(), walks.into());
    assert!(found.len() == 1 && found[0].starts_with("200 A"), "{found:?}");
}

#[test]
fn eight_random_walks_give_at_most_two_triggers_a_day() {
    const DAYS: usize = 40;
    // Those of the eight symbols on 2018-04-04.
    let deviations = [0.0131, 0.0050, 0.0074, 0.0092, 0.0066, 0.0098, 0.0055, 0.0123];
    let (dataset, mut random) = (shipped(), Rng::with_seed(1));
    let day =
        |_| found(&dataset, deviations.map(|deviation| random_walk(&mut random, deviation, 0.0)).into());
    let count = (0..DAYS).flat_map(day).count();
    println!("{count} triggers in {DAYS} days");
    assert!(count <= 2 * DAYS);
}

#[test]
#[ignore = "needs real market data: make test-samples"]
fn real_day_has_few_triggers_and_its_three_large_moves() {
    let found = real_day(&shipped());
    for (key, values) in &found {
        println!("{key:?} {}", values.r#move());
    }
    assert!(found.len() <= 10);
    assert!(["TSLA", "SNAP", "AMD"].iter().all(|symbol| found.keys().any(|key| key.symbol == *symbol)));
}
