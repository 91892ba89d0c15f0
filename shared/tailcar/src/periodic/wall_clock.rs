//! Keeps a schedule from losing or repeating a tick when a build with other time zone rules takes it over.
//!
//! A schedule's progress is an instant, and a UTC offset that says which wall-clock time it has reached. A host goes on from that
//! wall-clock time by its own rules. If the former rules were an hour late, it catches up on that hour. If they were an hour early,
//! it passes over the hour whose ticks already have their jobs. Offsets are in seconds east of UTC.

use chrono::{DateTime, Datelike, Offset, TimeDelta, Utc};
use jiff::tz::TimeZone;

use super::schedule::{Schedule, resume_from};
use crate::zone::timestamp;

/// Returns the time after which the ticks of `schedule` still need jobs, given its recorded progress.
///
/// A schedule that is due in every hour just goes on, as it does when daylight saving time begins or ends.
pub(super) fn start(
    schedule: &Schedule,
    enqueued_until: DateTime<Utc>,
    utc_offset: Option<i64>,
    now: DateTime<Utc>,
) -> DateTime<Utc> {
    let resumed = resume_from(enqueued_until, now);
    match utc_offset {
        Some(recorded) if resumed == enqueued_until && !schedule.is_due_in_every_hour() => {
            resumed + TimeDelta::seconds(recorded - offset_at(schedule, resumed))
        }
        _ => resumed,
    }
}

/// Returns the offset to record with `enqueued_until`, so that [`start`] goes on after `reached`. The two times differ while the
/// schedule passes over an hour, or cannot catch up on one.
pub(super) fn offset_to_record(
    schedule: &Schedule,
    enqueued_until: DateTime<Utc>,
    reached: DateTime<Utc>,
) -> i64 {
    // Each time is rounded by itself. Rounding their difference would lose a part of a second in every run.
    offset_at(schedule, enqueued_until) + reached.timestamp() - enqueued_until.timestamp()
}

/// Returns the offset for progress that Tailcar 0.2 has recorded without one, or `None` if the zone's rules are still the same.
///
/// That release has the rules of tzdata 2025b. A migration cannot fill the offsets in, since hosts of 0.2 go on until the deploy.
pub(super) fn unrecorded_offset(schedule: &Schedule, enqueued_until: DateTime<Utc>) -> Option<i64> {
    let posix_rule = match schedule.zone().name() {
        "America/Vancouver" | "Canada/Pacific" => "PST8PDT,M3.2.0,M11.1.0",
        "America/Edmonton" | "America/Inuvik" | "America/Yellowknife" | "Canada/Mountain" => {
            "MST7MDT,M3.2.0,M11.1.0"
        }
        "America/Rainy_River" | "America/Winnipeg" | "Canada/Central" => "CST6CDT,M3.2.0,M11.1.0",
        "America/Havana" | "Cuba" => "CST5CDT,M3.2.0/0,M11.1.0/1",
        "Europe/Chisinau" | "Europe/Tiraspol" => "EET-2EEST,M3.5.0,M10.5.0/3",
        // Morocco's clocks went back for Ramadan, whose dates no single rule describes.
        "Africa/Casablanca" | "Africa/El_Aaiun" => match enqueued_until.year() {
            2026 => "<+00>0<+01>,J81,J46/3",
            2027 => "<+00>0<+01>,J73,J38/3",
            2028 => "<+00>0<+01>,J64,J23/3",
            _ => return None,
        },
        _ => return None,
    };
    let rules = TimeZone::posix(posix_rule).expect("the rule is valid");
    Some(rules.to_offset(timestamp(enqueued_until.timestamp())).seconds().into())
}

pub(super) fn offset_at(schedule: &Schedule, time: DateTime<Utc>) -> i64 {
    time.with_timezone(&schedule.zone()).offset().fix().local_minus_utc().into()
}

#[cfg(test)]
mod tests {
    use super::super::schedule::Catching;
    use super::*;

    fn at(time: &str) -> DateTime<Utc> {
        time.parse().unwrap()
    }

    /// The ticks of two days. Until `upgrade`, 0.2 runs the schedule at the times that it has in `former_zone`.
    fn ticks(cron: &str, former_zone: &str, zone: &str, upgrade: TimeDelta) -> Vec<DateTime<Utc>> {
        let [former, schedule] = [former_zone, zone].map(|zone| Schedule::in_zone(cron, zone).unwrap());
        let catching = Catching { older_ticks: 1, max_age: None };
        let begin = at("2027-01-12T00:00:00Z");
        let (mut until, end) = (begin + upgrade, begin + TimeDelta::days(2));
        let mut ticks = former.due(begin, begin, until, catching).ticks;
        let mut offset = unrecorded_offset(&schedule, until);
        while until < end {
            let now = end.min(until + TimeDelta::milliseconds(599_700));
            let after = start(&schedule, until, offset, now);
            ticks.extend(schedule.due(after, now, now, catching).ticks);
            (until, offset) = (now, Some(offset_to_record(&schedule, now, after.max(now))));
        }
        ticks.iter().map(DateTime::to_utc).collect()
    }

    #[test]
    fn each_tick_gets_one_job_whenever_the_upgrade_happens_and_the_next_day_keeps_the_legal_time() {
        for (former_zone, zone, legal) in [
            ("Etc/GMT+8", "America/Vancouver", "2027-01-13T16:00:00Z"),
            ("Etc/GMT-1", "Africa/Casablanca", "2027-01-13T09:00:00Z"),
        ] {
            for minutes in (7 * 60..=18 * 60).step_by(30) {
                for (cron, count) in [("0 9 * * *", 2), ("0 7,9 * * *", 4), ("0 * * * *", 48)] {
                    let ticks = ticks(cron, former_zone, zone, TimeDelta::minutes(minutes));

                    assert_eq!(ticks.len(), count, "{cron} in {zone} after {minutes} minutes: {ticks:?}");
                    assert!(
                        ticks.contains(&at(legal)),
                        "{cron} in {zone} after {minutes} minutes: {ticks:?}"
                    );
                }
            }
        }
    }

    #[test]
    fn passing_over_an_hour_in_many_short_runs_ends_at_the_same_second() {
        let schedule = Schedule::in_zone("0 9 * * *", "UTC").unwrap();
        let (mut until, mut offset) = (at("2027-01-12T08:00:00.5Z"), 3600);
        for _ in 0..1_000 {
            let now = until + TimeDelta::milliseconds(2_700);
            let after = start(&schedule, until, Some(offset), now);
            assert_eq!(after.timestamp(), at("2027-01-12T09:00:00Z").timestamp());
            (until, offset) = (now, offset_to_record(&schedule, now, after));
        }
    }

    #[test]
    fn progress_without_an_offset_has_that_of_the_rules_of_2025() {
        for (zone, time, hours) in [
            ("Canada/Pacific", "2027-01-12T12:00:00Z", Some(-8)),
            ("Canada/Pacific", "2027-07-12T12:00:00Z", Some(-7)),
            ("America/Edmonton", "2027-01-12T12:00:00Z", Some(-7)),
            ("America/Winnipeg", "2027-01-12T12:00:00Z", Some(-6)),
            ("Cuba", "2027-01-12T12:00:00Z", Some(-5)),
            ("Europe/Chisinau", "2027-03-28T00:30:00Z", Some(3)),
            ("Africa/Casablanca", "2026-12-01T12:00:00Z", Some(1)),
            ("Africa/Casablanca", "2027-02-07T01:59:59Z", Some(1)),
            ("Africa/Casablanca", "2027-02-07T02:00:00Z", Some(0)),
            ("Africa/Casablanca", "2027-03-14T02:00:00Z", Some(1)),
            ("Africa/Casablanca", "2028-03-05T01:59:59Z", Some(0)),
            ("Africa/Casablanca", "2028-03-05T02:00:00Z", Some(1)),
            ("Europe/Berlin", "2027-01-12T12:00:00Z", None),
        ] {
            let offset = unrecorded_offset(&Schedule::in_zone("0 9 * * *", zone).unwrap(), at(time));
            assert_eq!(offset, hours.map(|hours: i64| hours * 3600), "{zone} at {time}");
        }
    }
}
