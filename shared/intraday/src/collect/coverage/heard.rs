//! What one fetch of one source has shown: its bars, and where the lack of a bar means that nothing was traded.
//!
//! A response without a bar proves nothing by itself: the source may be late, stale, or keep only its latest minutes.

use std::collections::{BTreeSet, HashMap};
use std::ops::{Range, RangeInclusive};

use chrono::{DateTime, NaiveDate, TimeDelta, Utc};

use super::{Coverage, Progress};
use crate::collect::plan::LOOK_BACK;
use crate::config::calendar::WINDOW;
use crate::config::{Dataset, InputSource};
use crate::input::bars::{Bar, Bars, FoundBars, parse};
use crate::input::error::{InputErrors, Origin};
use crate::input::sources::{Ask, Fetched, Outcome, read_each};

/// How much later than the bars of other symbols a bar may appear. One that is later still is found as a revision.
const GRACE: TimeDelta = TimeDelta::minutes(5);
/// How long the minutes after a symbol's newest bar are checked again. Its silence may also be a lag.
const LAG_MAX: TimeDelta = TimeDelta::days(1);

pub(in crate::collect) struct Heard<'d> {
    dataset: &'d Dataset,
    source: &'d InputSource,
    /// The time of the run, less the source's delay.
    now: DateTime<Utc>,
    pub bars: Bars,
    /// A request failed, or a document could not be read.
    pub has_failed: bool,
    responses: Vec<Response>,
    /// The positions in `responses` of each instrument.
    by_symbol: HashMap<&'d str, Vec<usize>>,
    /// The first and last bar of each symbol in each session.
    spans: HashMap<NaiveDate, HashMap<String, RangeInclusive<DateTime<Utc>>>>,
}

struct Response {
    ask: Ask,
    outcome: Outcome,
    first_bar: Option<DateTime<Utc>>,
    /// The minutes of the rows that were left out; `None` for a row whose minute is unknown.
    rejected: BTreeSet<Option<DateTime<Utc>>>,
}

impl<'d> Heard<'d> {
    /// Reads what was `fetched` for the minutes of `span`.
    pub fn read(
        dataset: &'d Dataset,
        source: &'d InputSource,
        fetched: Fetched,
        span: &Range<DateTime<Utc>>,
        now: DateTime<Utc>,
        errors: &mut InputErrors,
    ) -> Self {
        // The bars around the span show how far the source reaches.
        let kept = span.start - LOOK_BACK..span.end + LOOK_BACK;
        let (mut all, mut responses) = (FoundBars::default(), Vec::new());
        let mut by_symbol: HashMap<&str, Vec<usize>> = HashMap::new();
        let mut documents = fetched.documents.into_iter();
        errors.append(fetched.errors);
        for reply in fetched.replies {
            let own = Fetched {
                documents: documents.by_ref().take(reply.documents).collect(),
                secrets: fetched.secrets.clone(),
                ..Fetched::default()
            };
            let mut found = FoundBars::default();
            let is_read = read_each(source, own, errors, |document, origin| {
                let file =
                    parse(&document.bytes, origin, dataset, &source.shape, |start| kept.contains(&start));
                found.add(file, origin);
            });
            found.incomplete |= !is_read;
            if source.first_bar_lacks_volume() {
                found.discard_lead_in(reply.ask.from);
            }
            for instrument in &reply.ask.instruments {
                by_symbol.entry(&dataset.instruments[*instrument].symbol).or_default().push(responses.len());
            }
            responses.push(Response {
                ask: reply.ask,
                outcome: if found.incomplete { Outcome::Failed } else { reply.outcome },
                first_bar: found.bars.keys().next().copied(),
                rejected: std::mem::take(&mut found.rejected),
            });
            all.add(found, &Origin::new(&source.name, "responses"));
        }
        errors.append(all.errors);
        let (has_failed, spans) = (fetched.incomplete || all.incomplete, spans(dataset, &all.bars));
        Self { dataset, source, now, bars: all.bars, has_failed, responses, by_symbol, spans }
    }

    /// Whether the source failed without answering a single request.
    pub fn is_down(&self) -> bool {
        self.has_failed && self.responses.iter().all(|response| response.outcome != Outcome::Answered)
    }

    pub fn newest_bar(&self) -> Option<DateTime<Utc>> {
        self.bars.keys().next_back().copied()
    }

    pub fn has_bar(&self, symbol: &str, start: DateTime<Utc>) -> bool {
        self.bars.get(&start).is_some_and(|minute| minute.contains_key(symbol))
    }

    /// Whether `bar` lacks its volume only because it came first in its response.
    pub fn has_cut_volume(&self, bar: &Bar) -> bool {
        bar.volume_missing && self.source.first_bar_lacks_volume()
    }

    /// Whether a response about this bar was read without a loss.
    pub fn has_answered(&self, symbol: &str, start: DateTime<Utc>) -> bool {
        self.answer(symbol, start).is_some()
    }

    /// Whether `symbol` has bars before and after `start` in its session.
    pub fn surrounds(&self, symbol: &str, start: DateTime<Utc>) -> bool {
        self.session(start).and_then(|spans| spans.get(symbol)).is_some_and(|span| span.contains(&start))
    }

    /// Whether the source would have returned this bar if it existed.
    pub fn covers(&self, symbol: &str, start: DateTime<Utc>) -> bool {
        let Some(response) = self.answer(symbol, start) else { return false };
        let (age, newest) = (self.now - start, self.newest_bar());
        // Outside the session there may be no later bar of any symbol to prove it.
        if self.dataset.is_extended() {
            return age > GRACE;
        }
        let Some(spans) = self.session(start) else { return false };
        let is_published = spans.get(symbol).is_some_and(|span| *span.end() > start)
            || (age > GRACE && newest >= Some(start))
            // Many providers have no bar for the minute of the closing auction, and no later one follows that day.
            || (age >= LOOK_BACK && newest == Some(start - WINDOW) && !self.trades(start + WINDOW));
        let reaches_back =
            |first: DateTime<Utc>| first <= start || (first - start < GRACE && !self.trades(first - GRACE));
        let is_retained = self.source.takes_times()
            || (self.bars.keys().next().copied().is_some_and(reaches_back)
                && (age <= LOOK_BACK || response.first_bar.is_none_or(reaches_back)));
        is_published && is_retained
    }

    /// The progress of `symbol` after this fetch. `is_compared`: the bars of all `windows` were compared with those stored.
    pub(super) fn progress(
        &self,
        symbol: &str,
        before: &Coverage,
        windows: &[DateTime<Utc>],
        is_compared: bool,
    ) -> Progress {
        let mut progress = before.progress;
        let mut asked_until = before.in_doubt_from(windows, self.now);
        let own_newest = self.spans.values().filter_map(|spans| Some(*spans.get(symbol)?.end()));
        let published_until = own_newest.map(|start| start + WINDOW).fold(self.now - LAG_MAX, DateTime::max);
        for Response { ask, outcome, .. } in self.responses(symbol) {
            progress.asked_at = Some(self.now);
            progress.batch_max = match outcome {
                Outcome::Answered => None,
                Outcome::Refused => Some(ask.instruments.len().div_ceil(2)),
                Outcome::Late => progress.batch_max.or(self.source.batch_size()),
                Outcome::Failed => progress.batch_max,
            };
            if super::within(windows, &(asked_until..ask.from)).is_empty() {
                asked_until = asked_until.max(ask.until);
            }
            let revisable = progress.revisable_from(windows, self.now);
            progress.final_until = Some(match self.newest_bar() {
                Some(newest) if is_compared && *outcome == Outcome::Answered && ask.from <= revisable => {
                    // One minute past the newest bar, for the closing auction.
                    (self.now - LOOK_BACK)
                        .min(ask.until)
                        .min(newest + WINDOW * 2)
                        .min(published_until)
                        .max(revisable)
                }
                _ => revisable,
            });
            if is_compared && super::within(windows, &(asked_until..self.now)).is_empty() {
                progress.checked_at = Some(self.now);
            }
        }
        progress
    }

    fn answer(&self, symbol: &str, start: DateTime<Utc>) -> Option<&Response> {
        self.responses(symbol).find(|response| {
            response.outcome == Outcome::Answered
                && (response.ask.from..response.ask.until).contains(&start)
                && !response.rejected.contains(&None)
                && !response.rejected.contains(&Some(start))
        })
    }

    fn responses(&self, symbol: &str) -> impl Iterator<Item = &Response> + use<'_> {
        // A source that takes no symbols also answers for those that are no instruments.
        let any = || self.by_symbol.values().next().filter(|_| self.source.batch_size().is_none());
        let responses = &self.responses;
        self.by_symbol.get(symbol).or_else(any).into_iter().flatten().map(move |at| &responses[*at])
    }

    fn session(&self, start: DateTime<Utc>) -> Option<&HashMap<String, RangeInclusive<DateTime<Utc>>>> {
        self.spans.get(&self.dataset.session_date(start)?)
    }

    fn trades(&self, start: DateTime<Utc>) -> bool {
        self.dataset.session_date(start).is_some()
    }
}

fn spans(
    dataset: &Dataset,
    bars: &Bars,
) -> HashMap<NaiveDate, HashMap<String, RangeInclusive<DateTime<Utc>>>> {
    let mut sessions: HashMap<_, HashMap<_, RangeInclusive<_>>> = HashMap::new();
    for (start, minute) in bars {
        let Some(date) = dataset.session_date(*start) else { continue };
        let spans = sessions.entry(date).or_default();
        for symbol in minute.keys() {
            let span = spans.entry(symbol.clone()).or_insert(*start..=*start);
            *span = *span.start()..=*start;
        }
    }
    sessions
}
