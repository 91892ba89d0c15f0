//! Closes arrive, are corrected and vanish in any order. The triggers must end up as if all were computed at once.

use std::collections::BTreeSet;

use fastrand::Rng;

use super::{fixed, shipped};
use crate::config::{Dataset, Session};
use crate::explain::trigger::fixture::{at, close};
use crate::price::triggers::scan::{Changes, Scan, State, Triggers};
use crate::price::triggers::{Closes, TriggerKey};

/// Midnight, at which one session follows another.
const OPEN: i64 = 630;

/// A symbol, a minute and its new price; `None` removes the bar.
type Commit = (String, i64, Option<i64>);

/// Five symbols with gaps, jumps, bad ticks and common moves. Most bars come in order.
fn history(random: &mut Rng) -> Vec<Commit> {
    let jump = |random: &mut Rng| if random.u8(..) < 8 { random.i64(-600..=600) } else { 0 };
    let (mut commits, mut prices) = (Vec::new(), [10_000; 5]);
    for minute in (OPEN - 50..OPEN + 110).step_by(2) {
        let market = jump(random);
        for (number, price) in prices.iter_mut().enumerate() {
            *price += market + jump(random) + random.i64(-20..=20);
            let minute = if random.u8(..) < 8 { minute - 2 * random.i64(0..25) } else { minute };
            commits.push((format!("S{number}"), minute, (random.u8(..) > 50).then(|| *price + jump(random))));
        }
    }
    commits
}

fn scan(
    (dataset, minute): (&Dataset, i64),
    closes: &Closes,
    changes: Changes,
    state: &mut State,
    stored: &mut Triggers,
) {
    let minutes = Vec::from_iter(closes.values().flatten().map(|close| close.at).collect::<BTreeSet<_>>());
    let (since, found) = Scan::new(dataset, at(minute).date_naive(), &minutes, state).run(changes, closes);
    stored.retain(|key, _| Some(key.at) < since);
    stored.extend(found);
    *state = serde_json::from_slice(&serde_json::to_vec(state).unwrap()).unwrap();
}

mod long {
    use super::*;

    #[test]
    fn any_order_of_closes_ends_in_the_full_computation() {
        let mut all = Triggers::new();
        let always_open =
            Dataset { zone: tailcar::zone::Zone::utc(), session: Session::always(), ..shipped() };
        let fixed = fixed();
        let sessions = [(&fixed, OPEN), (&always_open, OPEN), (&always_open, OPEN - 1)];
        for (seed, session) in (0..60).zip(sessions.into_iter().cycle()) {
            let mut random = Rng::with_seed(seed);
            let (mut closes, mut state, mut stored) = (Closes::new(), State::default(), Triggers::new());
            for commits in history(&mut random).chunks(random.usize(4..30)) {
                let mut changes = Changes::new();
                for (symbol, minute, price) in commits {
                    let series = closes.entry(symbol.clone()).or_default();
                    series.retain(|close| close.at != at(*minute));
                    series.extend(price.map(|price| close(*minute, &price.to_string())));
                    series.sort_by_key(|close| close.at);
                    let first = changes.entry(symbol.clone()).or_insert(at(*minute));
                    *first = at(*minute).min(*first);
                }
                scan(session, &closes, changes, &mut state, &mut stored);
            }

            let mut at_once = Triggers::new();
            let everything = closes.keys().map(|symbol| (symbol.clone(), at(0))).collect();
            scan(session, &closes, everything, &mut State::default(), &mut at_once);
            assert_eq!(stored, at_once, "seed {seed}");
            all.extend(stored);
        }
        assert!(
            all.len() > 200 && all.keys().any(TriggerKey::is_market),
            "{} triggers prove little",
            all.len()
        );
    }
}
