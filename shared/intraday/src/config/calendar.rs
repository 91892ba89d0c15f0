//! Which minutes a dataset trades, across daylight-saving changes.
//!
//! A window is a minute in UTC. It belongs to a session if the local time in the dataset's zone is then a
//! trading minute of a trading day. So the hour that daylight saving skips has no windows, and the repeated
//! hour has them twice.

use chrono::{
    DateTime, Duration, DurationRound, MappedLocalTime, NaiveDate, NaiveDateTime, NaiveTime, TimeZone, Utc,
};
use tailcar::zone::Zone;

use crate::config::Dataset;

/// The length of a window.
pub const WINDOW: Duration = Duration::minutes(1);

/// The start of the minute that holds `instant`.
pub fn floor(instant: DateTime<Utc>) -> DateTime<Utc> {
    instant.duration_trunc(WINDOW).unwrap_or(instant)
}

/// Whether the calendar covers `instant`: it counts nanoseconds, from 1677 to 2262.
///
/// Check every time that comes from outside, since windows and local times cannot be computed for others.
pub fn covers(instant: DateTime<Utc>) -> bool {
    instant.timestamp_nanos_opt().is_some()
}

/// A local time that the clocks in this zone skipped.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("is in a daylight-saving gap: {time} does not exist in {zone}")]
pub struct InGap {
    pub time: NaiveDateTime,
    pub zone: Zone,
}

impl Dataset {
    /// The trading day that the window starting at `start` belongs to; `None` outside the sessions.
    pub fn session_date(&self, start: DateTime<Utc>) -> Option<NaiveDate> {
        self.session.date_at(start.with_timezone(&self.zone).naive_local())
    }

    /// Whether a symbol's last bar of a session, at `start`, has its closing price. Providers put the closing auction into
    /// either of the last two minutes.
    pub fn is_close(&self, start: DateTime<Utc>) -> bool {
        let last = self.session_date(start).and_then(|date| self.session_windows(date).last());
        !self.session.ends_early() && last.is_some_and(|last| last - start <= WINDOW)
    }

    /// What the last prices of the session before are called.
    pub(crate) fn previous_close_name(&self) -> &'static str {
        if self.session.ends_early() { "previous last price" } else { "previous close" }
    }

    /// The windows of the trading day `date`, oldest first.
    pub fn session_windows(&self, date: NaiveDate) -> impl Iterator<Item = DateTime<Utc>> {
        // Reaches from the local evening before to the end of the local day, in any time zone.
        const REACH: Duration = Duration::hours(24 + 14);
        let midnight = Some(date.and_time(NaiveTime::MIN).and_utc()).filter(|midnight| covers(*midnight));
        let near = midnight
            .into_iter()
            .flat_map(|midnight| self.windows_between(midnight - REACH, midnight + REACH));
        near.filter(move |start| self.session_date(*start) == Some(date))
    }

    /// The windows of the sessions that start from `first` to `last`, both included, oldest first.
    pub fn windows_between(
        &self,
        first: DateTime<Utc>,
        last: DateTime<Utc>,
    ) -> impl Iterator<Item = DateTime<Utc>> {
        let from = floor(first - Duration::nanoseconds(1)) + WINDOW;
        std::iter::successors(Some(from), |start| Some(*start + WINDOW))
            .take_while(move |start| *start <= last)
            .filter(|start| self.session_date(*start).is_some())
    }
}

/// The instant of the local time `time` in `zone`, the earlier one if the clocks showed it twice.
pub fn instant_in(zone: Zone, time: NaiveDateTime) -> Result<DateTime<Utc>, InGap> {
    match zone.from_local_datetime(&time) {
        MappedLocalTime::Single(instant) | MappedLocalTime::Ambiguous(instant, _) => Ok(instant.to_utc()),
        MappedLocalTime::None => Err(InGap { time, zone }),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::{Config, Session, location};

    fn us8() -> Dataset {
        Config::load(location::BUNDLED).unwrap().dataset("us8").unwrap().clone()
    }

    fn around_the_clock() -> Dataset {
        Dataset { session: Session::always(), ..us8() }
    }

    fn at(text: &str) -> DateTime<Utc> {
        text.parse().unwrap()
    }

    #[test]
    fn session_has_391_minutes_in_summer_and_in_winter() {
        let us8 = us8();
        for (day, first) in [("2018-04-04", "13:30"), ("2018-01-03", "14:30")] {
            let start = at(&format!("{day}T00:00:00Z"));
            let windows: Vec<_> = us8.windows_between(start, start + Duration::days(1)).collect();

            assert_eq!(windows.len(), 391);
            assert_eq!(windows[0], at(&format!("{day}T{first}:00Z")));
            assert!(windows.iter().all(|window| us8.session_date(*window) == Some(day.parse().unwrap())));
        }
    }

    #[test]
    fn weekend_and_holiday_have_no_window() {
        let session = |text| us8().session_date(at(text));
        assert!(session("2018-03-29T14:00:00Z").is_some());
        assert_eq!(session("2018-03-30T14:00:00Z"), None, "Good Friday");
        assert_eq!(session("2018-03-31T14:00:00Z"), None, "Saturday");
    }

    #[test]
    fn range_includes_both_ends_and_whole_minutes_only() {
        let windows = |from, to| us8().windows_between(at(from), at(to)).count();
        assert_eq!(windows("2018-04-04T13:30:00Z", "2018-04-04T13:30:00Z"), 1);
        assert_eq!(windows("2018-04-04T13:30:01Z", "2018-04-04T13:31:59Z"), 1);
        assert_eq!(windows("2018-04-04T13:31:00Z", "2018-04-04T13:30:00Z"), 0);
    }

    #[test]
    fn time_in_a_daylight_saving_gap_is_named() {
        let time: NaiveDateTime = "2018-03-11T02:30:00".parse().unwrap();
        let error = instant_in(us8().zone, time).unwrap_err();
        assert_eq!(
            error.to_string(),
            "is in a daylight-saving gap: 2018-03-11 02:30:00 does not exist in America/New_York"
        );
    }

    #[test]
    fn time_that_the_clock_shows_twice_is_the_first() {
        let time: NaiveDateTime = "2018-11-04T01:30:00".parse().unwrap();
        assert_eq!(instant_in(us8().zone, time), Ok(at("2018-11-04T05:30:00Z")));
    }

    #[test]
    fn day_of_the_gap_has_an_hour_less_and_day_of_the_fold_an_hour_more() {
        let minutes = |from, to| around_the_clock().windows_between(at(from), at(to)).count();
        assert_eq!(minutes("2018-03-11T05:00:00Z", "2018-03-12T03:59:00Z"), 23 * 60);
        assert_eq!(minutes("2018-11-04T04:00:00Z", "2018-11-05T04:59:00Z"), 25 * 60);
    }
}
