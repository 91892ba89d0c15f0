//! Chooses the minutes to replay, by the exchange's calendar if the bars fit it, and otherwise by the bars alone.

use std::collections::BTreeSet;
use std::ops::RangeInclusive;

use chrono::{DateTime, NaiveDate, NaiveTime, TimeDelta, Timelike, Utc};
use intraday::collect::LOOK_BACK;
use intraday::config::Session;
use intraday::explain::relevance::CLOSED_MAX;
use intraday::input::bars::Bars;
use tailcar::zone::Zone;

/// The exchanges with a calendar trade only in these hours of the day, extended hours included.
const TRADING_HOURS: RangeInclusive<u32> = 4..=20;
/// New York's first and last minutes of a day, with and without the extended hours. Some providers label a bar with its end.
const FIRST_MINUTES: [(u32, u32); 4] = [(9, 30), (9, 31), (4, 0), (4, 1)];
const LAST_MINUTES: [(u32, u32); 4] = [(15, 59), (16, 0), (19, 59), (20, 0)];

/// Returns the regular session of the exchange in `zone`, if `bars` are of that exchange and include its extended hours. Those must
/// be left out, or the evening's last price would pass for the close.
///
/// Coins and foreign shares do not fit, since they trade at night or on days off. A bar of the closing auction is no extended hour.
pub fn regular_session(bars: &Bars, zone: Zone) -> Option<Session> {
    let session = Session::of_zone(zone)?;
    let times = || bars.keys().map(|at| at.with_timezone(&zone).naive_local());
    let trades = |at| session.date_at(at).is_some();
    let strays =
        times().filter(|at| !TRADING_HOURS.contains(&at.hour()) || !at.with_hour(11).is_some_and(trades));
    let fits = strays.count() * 100 <= bars.len() && times().any(trades);
    let is_extended = times().any(|at| !trades(at) && !trades(at - TimeDelta::minutes(1)));
    (fits && is_extended).then_some(session)
}

/// Whether `bars`, on the clock of `zone`, have exactly the hours of New York's exchange.
pub fn are_of_new_york(bars: &Bars, zone: Zone) -> bool {
    let times: BTreeSet<_> =
        bars.keys().map(|at| at.with_timezone(&zone)).map(|at| (at.hour(), at.minute())).collect();
    // Hong Kong has the same open and close.
    let has_lunch_break = times.contains(&(11, 59)) && times.range((12, 5)..(12, 55)).next().is_none();
    times.first().is_some_and(|first| FIRST_MINUTES.contains(first))
        && times.last().is_some_and(|last| LAST_MINUTES.contains(last))
        && !has_lunch_break
}

/// Returns the local dates of `traded`. Here and below, those are the sorted minutes that have a bar.
pub fn days(traded: &[DateTime<Utc>], zone: Zone) -> BTreeSet<NaiveDate> {
    traded.iter().map(|start| start.with_timezone(&zone).date_naive()).collect()
}

/// Every minute of `days`, from the earliest time of day that has a bar on any of them to the latest.
pub fn windows(
    traded: &[DateTime<Utc>],
    days: &[NaiveDate],
    zone: Zone,
    minutes: Option<usize>,
) -> Vec<DateTime<Utc>> {
    let local = traded.iter().map(|start| start.with_timezone(&zone).naive_local());
    let times: Vec<NaiveTime> = local.filter(|at| days.contains(&at.date())).map(|at| at.time()).collect();
    let (Some(&first), Some(&last)) = (times.iter().min(), times.iter().max()) else { return Vec::new() };
    let length = usize::try_from((last - first).num_minutes() + 1).unwrap_or(0);
    let length = minutes.map_or(length, |minutes| length.min(minutes));
    let session = |day: &NaiveDate| {
        let opening = day.and_time(first).and_local_timezone(zone).earliest();
        (0..).take(length).filter_map(move |minute| Some(opening?.to_utc() + TimeDelta::minutes(minute)))
    };
    days.iter().flat_map(session).collect()
}

/// The minutes at which the collector must run before `open`, oldest first, to get each symbol's last bar of the earlier days.
pub fn closes(bars: &Bars, traded: &[DateTime<Utc>], open: DateTime<Utc>, zone: Zone) -> Vec<DateTime<Utc>> {
    let date = |at: &DateTime<Utc>| at.with_timezone(&zone).date_naive();
    let mut waiting: BTreeSet<_> = bars.range(open..).flat_map(|(_, minute)| minute.keys()).collect();
    let mut runs = Vec::<DateTime<Utc>>::new();
    for at in traded.iter().rev().filter(|at| date(at) < date(&open) && open - **at <= CLOSED_MAX) {
        let last_bars = bars[at].keys().filter(|symbol| waiting.remove(symbol)).count();
        let is_needed =
            |later: &DateTime<Utc>| last_bars > 0 && (*later - *at >= LOOK_BACK || date(later) != date(at));
        if runs.last().is_none_or(is_needed) {
            runs.push(*at);
        }
    }
    runs.reverse();
    runs
}

/// The minutes that the collector takes when it runs at each of `closes`.
pub fn lead_in(closes: &[DateTime<Utc>], open: DateTime<Utc>, zone: Zone) -> Vec<DateTime<Utc>> {
    let local = |at: &DateTime<Utc>| at.with_timezone(&zone).naive_local();
    // A session has the same hours on every day.
    let first = closes.iter().chain([&open]).map(|at| local(at).time()).min();
    let hour = |close: &DateTime<Utc>| {
        let minutes = (0..LOOK_BACK.num_minutes()).rev().map(|back| *close - TimeDelta::minutes(back));
        minutes
            .filter(|at| local(at).date() == local(close).date() && Some(local(at).time()) >= first)
            .collect::<Vec<_>>()
    };
    closes.iter().flat_map(hour).collect()
}
