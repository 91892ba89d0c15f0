//! The trigger rules, as a state machine that takes one symbol's closes in order.
//!
//! For each [`Rule`] and direction:
//!
//! - the *move* of a window compares its close with the rule's reference close. Without one there is no move;
//! - a *crossing* is a move of at least the threshold while the previous bar's move was below it, or absent;
//! - a crossing is a *signal* unless there was another in `[w - 30 min, w)`, signal or not.
//!
//! With `once_per_move` the last line is replaced: a crossing is a signal unless its move contains an earlier signal of any
//! rule. Such a move is a signal when it has doubled.
//!
//! With `large_move`, the first close that is so far from the previous close is a signal too, unless one has reported it.
//! The market may absorb that signal, so each time the move has grown by a quarter it is noted as a *milestone*.
//!
//! With `confirm_jumps`, a jump is held until the next close. Meanwhile it has the signals that it would have if none came.
//!
//! Every edge is inclusive: a reference of exactly 30 or 40 minutes counts, a move of exactly the
//! threshold crosses, a crossing exactly 30 minutes ago silences.

use chrono::{DateTime, NaiveDate, TimeDelta, Utc};
use rust_decimal::Decimal;
use serde::{Deserialize, Serialize};

use super::volatility::Volatility;
use super::{Close, Direction, Rule, change};
use crate::config::Dataset;
use crate::explain::market::SAMPLE_SIZE;
use crate::explain::trigger::has_doubled;

pub(super) const REFERENCE_AGE_MIN: TimeDelta = TimeDelta::minutes(30);
const REFERENCE_AGE_MAX: TimeDelta = TimeDelta::minutes(40);
/// How long a crossing silences later ones.
const QUIET: TimeDelta = TimeDelta::minutes(30);
/// A symbol's very first close has nothing before it. It is a bad tick if the second is this far away: 25 %.
const FIRST_TICK_ERROR: Decimal = Decimal::from_parts(25, 0, 0, false, 2);
/// From one milestone to the next.
const MILESTONE_GROWTH: Decimal = Decimal::from_parts(125, 0, 0, false, 2);

/// So many closes before a session tell whether the last of them is a bad tick.
pub(super) const HISTORY: usize = 3;

/// What a [`Track`] follows.
#[derive(Clone, Copy, Debug)]
pub(super) struct Scope<'a> {
    pub dataset: &'a Dataset,
    /// Closes of earlier sessions only lead in to this one, and a later one only decides about its last jump.
    pub session: NaiveDate,
    pub symbol: &'a str,
}

/// A move of one symbol. It becomes a trigger unless the market accounts for it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Signal {
    pub rule: Rule,
    pub direction: Direction,
    pub reference: Close,
    pub close: Close,
    pub threshold: Decimal,
    pub confirmation: Option<Close>,
    pub checksum: u32,
}

impl Signal {
    /// Whether `earlier` reported a part of this move.
    pub(super) fn contains(&self, earlier: &Self) -> bool {
        earlier.direction == self.direction && earlier.close.at > self.reference.at
    }

    pub(super) fn size(&self) -> Decimal {
        self.size_at(self.close)
    }

    fn size_at(&self, close: Close) -> Decimal {
        self.direction.along(change(self.reference.price, close.price))
    }

    /// Measured from both references, since a longer rule sees a larger move at the same price.
    fn doubles(&self, earlier: &Self) -> bool {
        has_doubled(earlier.size().max(self.size_at(earlier.close)), self.size())
    }
}

/// The latest run of closes beyond one threshold.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
struct Excursion {
    rule: Rule,
    direction: Direction,
    first: DateTime<Utc>,
    last: DateTime<Utc>,
}

/// All that the rules have to remember of a symbol's closes.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(super) struct Track {
    /// The newest close that counts.
    last: Option<Close>,
    /// A newer one that jumped, and waits for the next.
    pub held: Option<Close>,
    /// The newest close that is at least thirty minutes older than `last`.
    lagged: Option<Close>,
    open: Option<Close>,
    previous_close: Option<Close>,
    /// No close before this minute bears on its previous close.
    pub reach: Option<DateTime<Utc>>,
    /// The minutes of the bad ticks after `lagged`.
    bad_ticks: Vec<DateTime<Utc>>,
    volatility: Volatility,
    excursions: Vec<Excursion>,
    checksum: u32,
    pub signals: Vec<Signal>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub milestones: Vec<Signal>,
}

impl Track {
    /// The minute of the newest close that it was given.
    pub(super) fn seen(&self) -> Option<DateTime<Utc>> {
        self.held.or(self.last).map(|close| close.at)
    }

    /// To advance, it needs the closes after this minute, and those that are thirty minutes older than them.
    pub(super) fn position(&self) -> Option<DateTime<Utc>> {
        self.last.map(|close| close.at)
    }

    /// The minute of the held jump, if it has a signal or a milestone.
    pub(super) fn unconfirmed(&self) -> Option<DateTime<Utc>> {
        let mut signals = self.signals.iter().chain(&self.milestones);
        signals.find(|signal| Some(signal.close) == self.held).map(|signal| signal.close.at)
    }

    pub(super) fn advance(&mut self, scope: Scope<'_>, closes: &[Close]) {
        let (closes, later) = closes.split_at(closes.partition_point(|close| close.session <= scope.session));
        let (seen, held) = (self.seen(), self.held);
        if seen.is_none() {
            let earlier = closes.iter().filter(|close| close.session < scope.session);
            self.reach = earlier.rev().nth(HISTORY - 1).map(|close| close.at);
        }
        for signals in [&mut self.signals, &mut self.milestones] {
            signals.retain(|signal| Some(signal.close) != held);
        }
        for &close in closes.iter().filter(|close| Some(close.at) > seen) {
            match self.held.take() {
                Some(held) if self.is_bad_tick(held, close) => self.bad_ticks.push(held.at),
                Some(held) => self.accept(scope, held, Some(close), closes),
                None => {}
            }
            if self.open.is_some_and(|open| open.session != close.session) {
                self.begin_session(scope, close);
            }
            self.checksum = checksum(self.checksum, close);
            if scope.dataset.triggers.confirm_jumps && self.is_jump(scope.dataset, close) {
                self.held = Some(close);
            } else {
                self.accept(scope, close, None, closes);
            }
        }
        if let Some(held) =
            self.held.filter(|held| later.first().is_none_or(|next| !self.is_bad_tick(*held, *next)))
        {
            let mut accepted = self.clone();
            accepted.accept(scope, held, None, closes);
            (self.signals, self.milestones) = (accepted.signals, accepted.milestones);
        }
    }

    fn is_jump(&self, dataset: &Dataset, close: Close) -> bool {
        self.last.is_none_or(|last| {
            change(last.price, close.price).abs() >= self.half_hour_threshold(dataset) / Decimal::TWO
        })
    }

    /// A jump in a session's last bar is a bad tick only if the next open is back near the price before it. A gap the other way
    /// says nothing against it.
    fn is_bad_tick(&self, held: Close, next: Close) -> bool {
        let is_same_session = held.session == next.session;
        let Some(last) = self.last else {
            return is_same_session && change(next.price, held.price).abs() >= FIRST_TICK_ERROR;
        };
        let direction = if held.price > last.price { Direction::Up } else { Direction::Down };
        let [jumped, kept] = [held, next].map(|close| direction.along(close.price - last.price));
        (if is_same_session { kept } else { kept.abs() }) < jumped / Decimal::TWO
    }

    fn begin_session(&mut self, scope: Scope<'_>, first: Close) {
        let Some(last) = &mut self.last else { return };
        if let Some(ratio) = scope.dataset.triggers.split(scope.symbol, first.session) {
            last.price = split_adjusted(last.price, ratio);
        }
        // A calm afternoon says little about the next morning.
        if first.at - last.at > REFERENCE_AGE_MAX {
            self.volatility = Volatility::default();
        }
        (self.previous_close, self.open) = (self.last, None);
    }

    fn accept(&mut self, scope: Scope<'_>, close: Close, confirmation: Option<Close>, closes: &[Close]) {
        let dataset = scope.dataset;
        self.move_lagged(close, closes);
        for rule in Rule::ALL
            .into_iter()
            .filter(|rule| *rule == Rule::ThirtyMinutes || close.session == scope.session)
        {
            let Some(floor) = rule.floor(dataset) else { continue };
            let since_open = self.open.filter(|_| rule != Rule::ThirtyMinutes).map(|open| close.at - open.at);
            let threshold = self.threshold(dataset, floor, since_open.unwrap_or_default());
            for direction in Direction::ALL {
                let reference = self.reference(scope, rule, direction, close);
                if let Some(reference) =
                    reference.filter(|from| direction.reaches(from.price, close.price, floor))
                {
                    let checksum = self.checksum;
                    self.consider(
                        dataset,
                        Signal { rule, direction, reference, close, threshold, confirmation, checksum },
                    );
                }
            }
        }
        if close.session == scope.session {
            self.report_large_move(dataset, close, confirmation);
        }
        // Only now, so that no close has a say in its own threshold. The cap is about five standard deviations.
        if let Some(last) = self.last.filter(|_| self.open.is_some() && dataset.triggers.volatility.is_some())
        {
            self.volatility.add(last, close, self.half_hour_threshold(dataset) / Decimal::from(4));
        }
        self.open.get_or_insert(close);
        self.last = Some(close);
    }

    fn report_large_move(&mut self, dataset: &Dataset, close: Close, confirmation: Option<Close>) {
        let Some((threshold, reference)) = dataset.triggers.large_move.zip(self.previous_close) else {
            return;
        };
        for direction in Direction::ALL {
            let is_large = |close: Close| direction.reaches(reference.price, close.price, threshold);
            // A signal of its last small step does not tell of the move, and may be merged into the market's.
            let reports_it = |earlier: &Signal| {
                (earlier.direction, earlier.close.session) == (direction, close.session)
                    && is_large(earlier.close)
                    && earlier.size() >= threshold / Decimal::TWO
            };
            if !is_large(close) {
                continue;
            }
            let (rule, checksum) = (Rule::PreviousClose, self.checksum);
            let signal = Signal { rule, direction, reference, close, threshold, confirmation, checksum };
            if !self.signals.iter().any(reports_it) {
                self.signals.push(signal);
            }
            let reached = self.milestones.iter().rfind(|earlier| earlier.direction == direction);
            let has_grown = signal.size() / MILESTONE_GROWTH >= reached.map_or(threshold, Signal::size);
            if has_grown && has_milestones(dataset) {
                self.milestones.push(signal);
            }
        }
    }

    fn move_lagged(&mut self, close: Close, closes: &[Close]) {
        let old_enough = &closes[..closes.partition_point(|old| old.at <= close.at - REFERENCE_AGE_MIN)];
        if let Some(&lagged) = old_enough.iter().rfind(|old| !self.bad_ticks.contains(&old.at)) {
            self.lagged = Some(lagged);
            self.bad_ticks.retain(|at| *at > lagged.at);
        }
    }

    fn reference(&self, scope: Scope<'_>, rule: Rule, direction: Direction, close: Close) -> Option<Close> {
        let settings = &scope.dataset.triggers;
        match rule {
            Rule::SessionOpen => self.open,
            Rule::PreviousClose => self.previous_close,
            Rule::ThirtyMinutes => {
                let is_recent = |other: &Close| close.at - other.at < REFERENCE_AGE_MIN;
                // A reversal is measured from the reported price, or it would show only half an hour after that.
                let turn =
                    self.signals.last().filter(|last| settings.once_per_move && last.direction != direction);
                (turn.map(|signal| signal.close).filter(is_recent))
                    .or(self.lagged.filter(|lagged| close.at - lagged.at <= REFERENCE_AGE_MAX))
                    .or(self.open.filter(|open| settings.volatility.is_some() && is_recent(open)))
                    .filter(|from| {
                        from.session == close.session || settings.split(scope.symbol, close.session).is_none()
                    })
            }
        }
    }

    fn threshold(&self, dataset: &Dataset, floor: Decimal, span: TimeDelta) -> Decimal {
        let Some(settings) = &dataset.triggers.volatility else { return floor };
        floor.max(self.volatility.threshold(settings, span.max(REFERENCE_AGE_MIN)))
    }

    fn half_hour_threshold(&self, dataset: &Dataset) -> Decimal {
        self.threshold(dataset, dataset.thresholds.thirty_minutes, REFERENCE_AGE_MIN)
    }

    /// `candidate` has reached its rule's fixed figure, but maybe not its threshold.
    fn consider(&mut self, dataset: &Dataset, candidate: Signal) {
        let Signal { rule, direction, reference, close, threshold, .. } = candidate;
        let (mut crosses, mut is_silenced) = (false, false);
        if direction.reaches(reference.price, close.price, threshold) {
            let before =
                self.excursions.extract_if(.., |run| (run.rule, run.direction) == (rule, direction)).next();
            let ongoing = before.filter(|run| Some(run.last) == self.position());
            crosses = ongoing.is_none();
            is_silenced = before.is_some_and(|run| close.at - run.first <= QUIET);
            let first = ongoing.map_or(close.at, |run| run.first);
            self.excursions.push(Excursion { rule, direction, first, last: close.at });
        }
        let mut reported = self.signals.iter().filter(|earlier| candidate.contains(earlier)).peekable();
        let is_signal = match reported.peek() {
            _ if !dataset.triggers.once_per_move => crosses && !is_silenced,
            None => crosses,
            Some(_) => reported.all(|earlier| candidate.doubles(earlier)),
        };
        if is_signal {
            // A doubled move may be smaller than what would be unusual for its span.
            self.signals.push(Signal { threshold: threshold.min(candidate.size()), ..candidate });
        }
    }
}

/// In a larger market, thousands of symbols outrun the median on a strong day.
pub(super) fn has_milestones(dataset: &Dataset) -> bool {
    dataset.triggers.large_move.is_some() && dataset.instruments.len() <= SAMPLE_SIZE
}

/// What a share at `price` is worth once it has become `ratio` new ones.
pub(in crate::price) fn split_adjusted(price: Decimal, ratio: Decimal) -> Decimal {
    let adjusted = price.checked_div(ratio).and_then(|price| price.round_sf(10));
    adjusted.filter(|price| !price.is_zero()).unwrap_or(price).normalize()
}

/// Adds `close` to an FNV-1a hash. The hashers of the standard library may change between releases, and this one is stored.
pub(in crate::price) fn checksum(hash: u32, close: Close) -> u32 {
    let bytes = close.price.serialize().into_iter().chain(close.at.timestamp().to_le_bytes());
    bytes.fold(hash, |hash, byte| (hash ^ u32::from(byte)).wrapping_mul(16_777_619))
}
