//! Notices a file whose bars are longer or shorter than a minute.

use std::collections::{BTreeMap, BTreeSet};

use chrono::{DateTime, Utc};

use crate::config::calendar::floor;

/// A thinly traded symbol has its bars on a wider grid by chance at most once in so many files. That takes twelve
/// steps of two minutes, five of five, or two of an hour.
const ODDS_MIN: f64 = 3_000.0;
/// Fewer times within the minute of their neighbour are stray rows.
const SPLITS_MIN: usize = 3;

/// The most common step between `starts`, in minutes. `None` if that is one, or the steps may fit it by chance.
pub(super) fn longer_step(starts: &BTreeSet<DateTime<Utc>>) -> Option<u32> {
    let mut counts = BTreeMap::<u32, u32>::new();
    for (start, next) in starts.iter().zip(starts.iter().skip(1)) {
        *counts.entry((*next - start).num_minutes().try_into().ok()?).or_default() += 1;
    }
    let (&step, _) = counts.iter().rev().max_by_key(|(_, count)| **count)?;
    let all: u32 = counts.values().sum();
    let fitting: u32 =
        counts.iter().filter(|(other, _)| other.is_multiple_of(step)).map(|(_, count)| count).sum();
    // Each step fits by chance once in `step` times, and each that does not could have been any of them.
    let log_odds = f64::from(fitting) * f64::from(step).ln() - f64::from(all - fitting) * f64::from(all).ln();
    (fitting > 1 && log_odds >= ODDS_MIN.ln()).then_some(step)
}

/// Counts the minutes whose rows have several times.
#[derive(Debug, Default)]
pub(super) struct SplitMinutes {
    last: Option<DateTime<Utc>>,
    is_last_split: bool,
    minutes: usize,
    split_minutes: usize,
    splits: usize,
}

impl SplitMinutes {
    pub(super) fn add(&mut self, time: DateTime<Utc>) {
        match self.last.replace(time) {
            Some(last) if last == time => {}
            Some(last) if floor(last) == floor(time) => {
                self.splits += 1;
                self.split_minutes += usize::from(!self.is_last_split);
                self.is_last_split = true;
            }
            _ => (self.minutes, self.is_last_split) = (self.minutes + 1, false),
        }
    }

    pub(super) fn are_most(&self) -> bool {
        self.splits >= SPLITS_MIN && self.split_minutes * 2 >= self.minutes
    }
}
