//! Notices a file whose bars are longer or shorter than a minute.

use chrono::{DateTime, Utc};

use crate::config::calendar::floor;

/// A thinly traded symbol has its bars on a wider grid by chance at most once in so many files. That takes twelve
/// steps of two minutes, six of five, three of an hour, or two of a day.
const ODDS_MIN: u64 = 4_096;
/// Fewer times within the minute of their neighbour are stray rows.
const SPLITS_MIN: usize = 3;

#[derive(Debug, Default)]
pub(super) struct Spacing {
    last: Option<DateTime<Utc>>,
    /// How often the time has changed, and the greatest common divisor of those changes in minutes.
    steps: u64,
    divisor: u64,
    /// The earliest and the latest time.
    span: Option<(DateTime<Utc>, DateTime<Utc>)>,
}

impl Spacing {
    pub(super) fn add(&mut self, start: DateTime<Utc>) {
        let mut step = self.last.replace(start).map_or(0, |last| (start - last).num_minutes().unsigned_abs());
        self.steps += u64::from(step > 0);
        while step > 0 {
            (self.divisor, step) = (step, self.divisor % step);
        }
        self.span =
            Some(self.span.map_or((start, start), |(first, last)| (first.min(start), last.max(start))));
    }

    /// `None` for bars of one minute, and if there are too few to tell.
    pub(super) fn minutes(&self) -> Option<u64> {
        let (first, last) = self.span?;
        let places = (last - first).num_minutes().unsigned_abs().checked_div(self.divisor)?;
        let steps = u32::try_from(self.steps.min(places)).unwrap_or(u32::MAX);
        (steps > 1 && self.divisor.saturating_pow(steps) >= ODDS_MIN).then_some(self.divisor)
    }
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
