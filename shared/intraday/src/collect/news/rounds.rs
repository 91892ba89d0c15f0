//! What the schedule asks a source of news for. Pure.
//!
//! A round has one request for each batch of symbols, and takes several fetches if a limit ends them early. Providers list
//! some items hours after their time, so every second round reaches back twice as far, every fourth four times as far, and so
//! on, until the source's delay is covered. That costs further pages, but no further fetch against a plan's daily quota.

use std::collections::HashSet;
use std::ops::Range;

use chrono::{DateTime, Utc};

use crate::collect::LOOK_BACK;
use crate::config::InputSource;
use crate::config::calendar::WINDOW;
use crate::input::sources::{Ask, Reply};

/// The requests of one fetch.
pub(super) struct Turn {
    pub asks: Vec<Ask>,
    /// The number of the first request. Requests are counted through the rounds, and begin again after `cycle`.
    first: usize,
    cycle: usize,
}

impl Turn {
    /// Asks once for each of so many `instruments`, beginning with request `next_batch`. Each request covers at least `span`.
    pub(super) fn new(
        source: &InputSource,
        instruments: usize,
        span: Range<DateTime<Utc>>,
        next_batch: i32,
    ) -> Self {
        let mut asks = Ask::in_batches(source, &(0..instruments).collect::<Vec<_>>(), span);
        let batches = asks.len().max(1);
        let cycle = batches * rounds_per_cycle(source);
        let first = usize::try_from(next_batch).unwrap_or_default() % cycle;
        asks.rotate_left(first % batches);
        for (ask, number) in asks.iter_mut().zip(first..) {
            let round = number % cycle / batches + 1;
            ask.from = ask.until - (ask.until - ask.from) * 2_i32.pow(round.trailing_zeros());
        }
        Self { asks, first, cycle }
    }

    /// Returns the first request without a reply, with which the next fetch begins.
    pub(super) fn next_batch(&self, replies: &[Reply]) -> i32 {
        let replied: HashSet<_> = replies.iter().map(|reply| reply.ask.instruments.first()).collect();
        let sent = self.asks.iter().take_while(|ask| replied.contains(&ask.instruments.first())).count();
        i32::try_from((self.first + sent) % self.cycle).unwrap_or_default()
    }
}

/// An item is found if it is no later than two requests overlap, and those of every n-th round overlap n times as much.
fn rounds_per_cycle(source: &InputSource) -> usize {
    let [delay, overlap] =
        [source.pace.delay, LOOK_BACK - WINDOW].map(|time| usize::try_from(time.num_minutes()).unwrap_or(1));
    if source.takes_times() { delay.div_ceil(overlap).next_power_of_two() } else { 1 }
}
