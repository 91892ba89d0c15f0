//! The triggers of a night: of the extended hours from one session's close to the next one's open.
//!
//! Trades are few then, and a stray one says little. So there is one rule: two bars in a row must be `large_move` from the
//! regular close. As in a session, the move gets another trigger whenever it has doubled, which also takes two bars.
//!
//! Each job works out the whole night again, so the order of the jobs does not matter. It needs no checkpoint, since the
//! database sorts out the many symbols that never got that far.

use std::collections::{BTreeMap, BTreeSet};
use std::iter::successors;

use chrono::{DateTime, NaiveDate, Utc};
use rust_decimal::Decimal;
use sqlx::PgConnection;
use tailcar::WindowRef;
use tailcar::fault::FaultPoint;

use super::session;
use super::triggers::rules::{checksum, split_adjusted};
use super::triggers::scan::{LEAD_IN, Triggers};
use super::triggers::writes::{self, Written};
use super::triggers::{Close, Closes, Context, Direction, Rule, TriggerKey, Values, rows};
use crate::config::Dataset;
use crate::config::calendar::WINDOW;
use crate::explain::closes;
use crate::explain::market::{Moves, Sample};
use crate::explain::relevance::{CLOSED_MAX, previous_close};
use crate::explain::trigger::{change, has_doubled};

pub(super) struct Night<'d> {
    dataset: &'d Dataset,
    threshold: Decimal,
    /// The last window of the session before it, and the first one of the session after it.
    close: DateTime<Utc>,
    open: DateTime<Utc>,
    /// The dates of those two sessions.
    sessions: [NaiveDate; 2],
}

/// A symbol's last close of the session, and the range of its closes in the night.
struct Extremes {
    symbol: String,
    reference_at: DateTime<Utc>,
    reference: Decimal,
    low: Decimal,
    high: Decimal,
}

impl<'d> Night<'d> {
    /// The night that holds the window at `start`, or whose regular closes that window may have.
    pub(super) fn affected_by(dataset: &'d Dataset, start: DateTime<Utc>) -> Option<Self> {
        let threshold = dataset.triggers.large_move.filter(|_| dataset.session.has_extended_hours())?;
        let before =
            dataset.session_date(start).or_else(|| dataset.session_date(previous_close(dataset, start)?))?;
        let close = dataset.session_windows(before).last()?;
        if close - start >= WINDOW * LEAD_IN.into() {
            return None;
        }
        let open = dataset.windows_between(close + WINDOW, close + CLOSED_MAX).next()?;
        Some(Self { dataset, threshold, close, open, sessions: [before, dataset.session_date(open)?] })
    }

    /// Makes the night's stored triggers equal to those that follow from its bars. `cause` is the job's window.
    pub(super) async fn update(
        &self,
        tx: &mut PgConnection,
        cause: &WindowRef,
    ) -> Result<Written, sqlx::Error> {
        let (name, [before, after]) = (&self.dataset.name, self.sessions);
        session::lock_dates(tx, name, &self.sessions).await?;
        let mut candidates = self.extremes(tx).await?;
        candidates.retain(|symbol| self.may_have_moved(symbol));
        let found = if candidates.is_empty() { Triggers::new() } else { self.find(tx, &candidates).await? };
        let scope = rows::Scope {
            sessions: before..=after,
            is_extended: true,
            since: Some(self.close),
            until: Some(self.open),
        };
        let standing = rows::read_standing(tx, name, scope).await?;
        writes::write(tx, name, cause, &found, &standing).await
    }

    /// Leaves out the symbols without a bar in the night, or without one in the session before it.
    async fn extremes(&self, tx: &mut PgConnection) -> Result<Vec<Extremes>, sqlx::Error> {
        sqlx::query_as!(
            Extremes,
            r#"
            -- price::night::extremes
            with night as (
                select symbol, min(close) as low, max(close) as high
                  from price_bar
                 where dataset = $2 and window_start > $4 and window_start < $5
                 group by symbol
            )
            select symbol as "symbol!", regular.window_start as "reference_at!", regular.close as "reference!",
                   low as "low!", high as "high!"
              from night
             cross join lateral (select win.window_start, bar.close
                                   from tailcar_outbox.collection_window as win
                                  -- "offset 0" makes the planner look up each bar, and stop at the first.
                                  cross join lateral (select close
                                                        from price_bar
                                                       where dataset = $1 and window_start = win.window_start
                                                         and symbol = night.symbol and not from_backfill
                                                      offset 0) as bar
                                  where dataset = $1 and window_start > $3 and window_start <= $4 and not backfilled
                                  order by window_start desc
                                  limit 1) as regular
            "#,
            self.dataset.name,
            self.dataset.extended_name(),
            self.dataset.session_windows(self.sessions[0]).next().unwrap_or(self.close) - WINDOW,
            self.close,
            self.open,
        )
        .fetch_all(tx)
        .fault_point("price::night::extremes")
        .await
    }

    fn may_have_moved(&self, symbol: &Extremes) -> bool {
        self.sessions.into_iter().map(|date| self.reference(symbol, date)).any(|from| {
            Direction::Down.reaches(from, symbol.low, self.threshold)
                || Direction::Up.reaches(from, symbol.high, self.threshold)
        })
    }

    /// The regular close, as the bars of `date` are compared with it. A split takes effect in the morning.
    fn reference(&self, symbol: &Extremes, date: NaiveDate) -> Decimal {
        let split = self.dataset.triggers.split(&symbol.symbol, date).filter(|_| date != self.sessions[0]);
        split.map_or(symbol.reference, |ratio| split_adjusted(symbol.reference, ratio))
    }

    async fn find(&self, tx: &mut PgConnection, candidates: &[Extremes]) -> Result<Triggers, sqlx::Error> {
        let minutes = successors(Some(self.close), |at| Some(*at + WINDOW)).take_while(|at| *at < self.open);
        let minutes: Vec<_> = minutes.filter(|at| self.dataset.extended_hours(*at).is_some()).collect();
        let symbols: Vec<_> = candidates.iter().map(|one| one.symbol.clone()).collect();
        let closes = closes::read(tx, &self.dataset.extended_name(), &symbols, &minutes).await?;
        let mut found = BTreeMap::new();
        for symbol in candidates {
            let own = closes.get(&symbol.symbol).map_or(&[][..], Vec::as_slice);
            found.extend(Direction::ALL.into_iter().flat_map(|way| self.moves(symbol, way, own)));
        }

        let sample =
            Sample::of(self.dataset.instruments.len()).with_benchmark(self.dataset.benchmark.as_deref());
        let market = self.market(tx, sample, found.keys().map(|key| key.at)).await?;
        let with_context = |(key, (values, checksum)): (TriggerKey, _)| {
            let market = Moves::between(sample, &market, self.close, key.at).beside(&key, self.threshold);
            (key, (values, Context { threshold: self.threshold, confirmation: None, checksum, market }))
        };
        Ok(found.into_iter().map(with_context).collect())
    }

    /// Finds a symbol's triggers in one direction. Each comes with the checksum of all `closes` up to its minute.
    fn moves(
        &self,
        symbol: &Extremes,
        direction: Direction,
        closes: &[Close],
    ) -> Vec<(TriggerKey, (Values, u32))> {
        let reference = |close: &Close| self.reference(symbol, close.session);
        let size = |close: &Close| direction.along(change(reference(close), close.price));
        let (mut moves, mut told) = (Vec::new(), None);
        for (pair, second) in closes.windows(2).zip(1..) {
            let is_new = |close: &Close| match told {
                None => direction.reaches(reference(close), close.price, self.threshold),
                Some(told) => has_doubled(told, size(close)),
            };
            if !pair.iter().all(is_new) {
                continue;
            }
            let close @ Close { at, session, price } = pair[1];
            told = Some(size(&close));
            let values = Values {
                session,
                extended_hours: self.dataset.extended_hours(at),
                reference_at: symbol.reference_at,
                reference_close: reference(&close),
                close: price,
            };
            let key = TriggerKey { symbol: symbol.symbol.clone(), rule: Rule::PreviousClose, direction, at };
            moves.push((key, (values, closes[..=second].iter().copied().fold(0, checksum))));
        }
        moves
    }

    /// The closes of `sample` that are needed to measure it from the regular close to each of `ends`.
    async fn market(
        &self,
        tx: &mut PgConnection,
        sample: Sample<'_>,
        ends: impl Iterator<Item = DateTime<Utc>>,
    ) -> Result<Closes, sqlx::Error> {
        let symbols = self.dataset.instruments.iter().map(|instrument| &instrument.symbol);
        let symbols: Vec<_> = symbols.filter(|symbol| sample.contains(symbol)).cloned().collect();
        let before: Vec<_> = Moves::minutes(self.close).collect();
        let after = Vec::from_iter(ends.flat_map(Moves::minutes).collect::<BTreeSet<_>>());
        let mut market = closes::read(tx, &self.dataset.name, &symbols, &before).await?;
        for (symbol, later) in closes::read(tx, &self.dataset.extended_name(), &symbols, &after).await? {
            market.entry(symbol).or_default().extend(later);
        }
        Ok(market)
    }
}
