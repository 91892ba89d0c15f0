//! Notices a file whose volumes are those of the day so far. Its first symbol stands for all.

use std::cmp::Ordering;

use chrono::{DateTime, TimeDelta, Utc};
use rust_decimal::Decimal;

use super::Bar;

/// Real volumes grow towards the close, but not so many times for each fall.
const RISES_PER_FALL: usize = 20;
/// After a longer gap the total may have begun anew.
const GAP_MAX: TimeDelta = TimeDelta::hours(1);

#[derive(Debug, Default)]
pub(super) struct RunningTotal {
    symbol: Option<String>,
    last: Option<(DateTime<Utc>, Decimal)>,
    rises: usize,
    falls: usize,
}

impl RunningTotal {
    /// Bars may come oldest or newest first.
    pub(super) fn add(&mut self, start: DateTime<Utc>, bar: &Bar) {
        if bar.volume_missing || *self.symbol.get_or_insert_with(|| bar.symbol.clone()) != bar.symbol {
            return;
        }
        let neighbour =
            self.last.replace((start, bar.volume)).filter(|(at, _)| (start - *at).abs() <= GAP_MAX);
        match neighbour.map(|(at, volume)| (start.cmp(&at), bar.volume.cmp(&volume))) {
            None | Some((Ordering::Equal, _) | (_, Ordering::Equal)) => {}
            Some((time, volume)) if time == volume => self.rises += 1,
            Some(_) => self.falls += 1,
        }
    }

    pub(super) fn is_likely(&self) -> bool {
        self.rises >= RISES_PER_FALL * (self.falls + 1)
    }
}
