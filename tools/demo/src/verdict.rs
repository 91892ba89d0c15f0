//! Checks whether a committed job was lost or applied twice.
//!
//! The expected jobs come from the rows that cause them (a window with bars has a price job, a text a news
//! job, a trigger an explain job) and from the input files, never from the jobs alone.

use std::collections::BTreeSet;

use audit::Balance;
use audit::Miscounted;
use intraday::pages::text::counted;
use intraday::price::triggers::TriggerKey;

#[derive(Clone, Debug, Default)]
pub struct Evidence {
    pub balance: Balance,
    /// Jobs that must follow from committed rows but do not exist.
    pub absent: usize,
    /// Messages left in the queues at the end.
    pub messages: i64,
    pub dead_letters: i64,
    pub miscounted: Miscounted,
    /// How many windows should be closed, and how many are.
    pub windows: (i64, i64),
    /// Bars in the files, counted by the windows, and stored.
    pub bars: (i64, i64, i64),
    /// Triggers that follow from the files, and those stored.
    pub triggers: (BTreeSet<TriggerKey>, BTreeSet<TriggerKey>),
    /// How many shocks were planted, and how many of them have the right verdict.
    pub causes: (usize, usize),
    pub in_time: bool,
}

#[derive(Clone, Debug, PartialEq, Eq)]
struct Check {
    promise: &'static str,
    found: String,
    kept: bool,
}

impl Check {
    fn new(promise: &'static str, found: String, kept: bool) -> Self {
        Self { promise, found, kept }
    }

    /// Passes if `found` is 0.
    fn none(promise: &'static str, found: i64) -> Self {
        Self::new(promise, found.to_string(), found == 0)
    }
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Verdict(Vec<Check>);

impl Evidence {
    /// Jobs that were never enqueued, cannot be woken, or did not finish.
    pub fn lost(&self) -> i64 {
        self.balance.unfinished + i64::try_from(self.absent).unwrap_or(i64::MAX)
    }

    /// Effects that exist more than once or differ from those of a single run.
    pub fn applied_twice(&self) -> i64 {
        let (_, counted, stored) = self.bars;
        self.miscounted.mention_buckets + self.miscounted.outdated_explanations + (stored - counted).abs()
    }

    pub fn judge(&self) -> Verdict {
        let Balance { committed, succeeded, dead, unfinished, .. } = self.balance;
        let (windows_due, windows_closed) = self.windows;
        let (bars_due, _, bars_stored) = self.bars;
        let (triggers_due, triggers_found) = &self.triggers;
        let (planted, explained) = self.causes;
        let mut checks = vec![
            Check::new(
                "committed jobs = succeeded + dead",
                format!("{committed} = {succeeded} + {dead}, {unfinished} unfinished"),
                self.balance.holds() && committed == succeeded + dead,
            ),
            Check::none("lost", self.lost()),
            Check::none("applied twice", self.applied_twice()),
            Check::none("triggers without an explanation", self.miscounted.unexplained),
            Check::new(
                "windows closed",
                format!("{windows_closed} of {windows_due}"),
                windows_closed == windows_due,
            ),
            Check::new("bars stored", format!("{bars_stored} of {bars_due}"), bars_stored == bars_due),
            Check::new(
                "triggers that follow from the files",
                format!(
                    "{} of {}, {} others",
                    triggers_due.intersection(triggers_found).count(),
                    triggers_due.len(),
                    triggers_found.difference(triggers_due).count()
                ),
                triggers_due == triggers_found,
            ),
            Check::new(
                "each window closed in its minute",
                if self.in_time { "yes" } else { "no" }.to_owned(),
                self.in_time,
            ),
            Check::new(
                "messages left, dead letters",
                format!("{}, {}", self.messages, self.dead_letters),
                self.messages == 0 && self.dead_letters == 0,
            ),
        ];
        if planted > 0 {
            checks.push(Check::new(
                "planted shocks with the right verdict",
                format!("{explained} of {planted}"),
                explained == planted,
            ));
        }
        Verdict(checks)
    }
}

impl Verdict {
    pub fn holds(&self) -> bool {
        self.0.iter().all(|check| check.kept)
    }

    /// All checks in a sentence.
    pub fn outcome(&self) -> String {
        match self.0.iter().filter(|check| !check.kept).count() {
            0 => "Nothing was lost and nothing applied twice.".to_owned(),
            broken => format!("BROKEN: {} failed.", counted(broken, "check")),
        }
    }

    /// Each check: the promise, what was found, and whether it holds.
    pub fn rows(&self) -> impl Iterator<Item = [&str; 3]> {
        self.0.iter().map(|check| [check.promise, &check.found, if check.kept { "holds" } else { "BROKEN" }])
    }
}

#[cfg(test)]
mod tests {
    use chrono::DateTime;
    use intraday::price::triggers::{Direction, Rule};

    use super::*;

    fn trigger() -> TriggerKey {
        TriggerKey {
            symbol: "ABC".to_owned(),
            rule: Rule::ThirtyMinutes,
            direction: Direction::Up,
            at: DateTime::UNIX_EPOCH,
        }
    }

    fn clean() -> Evidence {
        Evidence {
            balance: Balance { committed: 9, succeeded: 8, dead: 1, ..Balance::default() },
            windows: (4, 4),
            bars: (32, 32, 32),
            triggers: (BTreeSet::from([trigger()]), BTreeSet::from([trigger()])),
            in_time: true,
            ..Evidence::default()
        }
    }

    #[test]
    fn clean_run_holds() {
        assert!(clean().judge().holds());
    }

    #[test]
    fn each_kind_of_loss_and_of_repetition_breaks_the_verdict() {
        type Break = fn(&mut Evidence);
        let broken: [(&str, Break); 13] = [
            ("wrong cause", |evidence| evidence.causes = (2, 1)),
            ("unfinished job", |evidence| (evidence.balance.unfinished, evidence.balance.succeeded) = (1, 7)),
            ("job with two states", |evidence| evidence.balance.misplaced += 1),
            ("job that cannot be woken", |evidence| evidence.balance.unwakeable += 1),
            ("job never enqueued", |evidence| evidence.absent += 1),
            ("mention counted twice", |evidence| evidence.miscounted.mention_buckets += 1),
            ("explanation of an outdated trigger", |evidence| evidence.miscounted.outdated_explanations += 1),
            ("trigger without an explanation", |evidence| evidence.miscounted.unexplained += 1),
            ("bar stored twice", |evidence| evidence.bars.2 += 1),
            ("trigger missing", |evidence| evidence.triggers.1.clear()),
            ("window missing", |evidence| evidence.windows.1 -= 1),
            ("window late", |evidence| evidence.in_time = false),
            ("message left in a queue", |evidence| evidence.messages += 1),
        ];
        for (name, break_it) in broken {
            let mut evidence = clean();
            break_it(&mut evidence);
            assert!(!evidence.judge().holds(), "{name}");
        }
    }
}
