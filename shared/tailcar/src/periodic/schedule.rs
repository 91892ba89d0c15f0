//! Parses a schedule, which is a cron expression in a time zone, and computes its *ticks*, the times at which it is due.

use std::str::FromStr;
use std::time::Duration;

use chrono::{DateTime, FixedOffset, SubsecRound, TimeDelta, Utc};
use croner::Cron;
use croner::parser::{CronParser, FixedTimeRule, Year};

use crate::zone::Zone;

/// After an outage, each missed time at which a schedule was due still gets its own job if it is at most this long ago.
pub(super) const CATCH_UP: TimeDelta = TimeDelta::hours(1);
/// How many of the missed ticks before that get a job too, if the handler can tell one tick from another.
pub(crate) const OLDER_TICKS: usize = 100;
/// The fields of an expression, each with the number of its values.
const FIELDS: [(&str, u32); 6] = [
    ("second", 60),
    ("minute", 60),
    ("hour", 24),
    ("day of the month", 31),
    ("month", 12),
    ("day of the week", 7),
];

/// Returns the time from which a schedule goes on, given the time up to which its ticks have been enqueued.
///
/// If that is more than `CATCH_UP` in the future, the database's clock must have been far ahead when it was written. The jump of
/// the clock looked like a long outage, so most ticks between now and that time were skipped. Therefore the schedule goes on from
/// now.
pub(super) fn resume_from(enqueued_until: DateTime<Utc>, now: DateTime<Utc>) -> DateTime<Utc> {
    if enqueued_until > now + CATCH_UP { now } else { enqueued_until }
}

/// Which missed ticks of a schedule still get a job.
#[derive(Clone, Copy)]
pub(super) struct Catching {
    /// How many do, of those that are more than [`CATCH_UP`] ago.
    pub older_ticks: usize,
    /// That of the job type. No tick of this age does.
    pub max_age: Option<Duration>,
}

pub(super) struct DueTicks {
    /// The ticks that get a job.
    pub ticks: Vec<DateTime<FixedOffset>>,
    /// The latest of the missed ticks that are too old to get one.
    pub skipped: Option<DateTime<Utc>>,
}

#[derive(Clone, Debug)]
pub struct Schedule {
    cron: Cron,
    zone: Zone,
    /// The expression in normalised form: it always names its time zone, and its fields are separated by single spaces.
    text: String,
}

impl FromStr for Schedule {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let mut words = text.split_whitespace().peekable();
        let zone = words
            .next_if(|word| word.starts_with("CRON_TZ="))
            .map_or("UTC", |word| &word["CRON_TZ=".len()..]);
        Self::new(&words.collect::<Vec<_>>(), zone)
    }
}

impl Schedule {
    /// Reads a stored schedule, whose expression does not name its zone.
    pub fn in_zone(cron: &str, zone: &str) -> Result<Self, String> {
        Self::new(&cron.split_whitespace().collect::<Vec<_>>(), zone)
    }

    fn new(fields: &[&str], zone: &str) -> Result<Self, String> {
        let zone = zone.parse::<Zone>().map_err(|error| error.to_string())?;
        check_steps(fields)?;
        let cron = parse(fields).map_err(|error| locate(fields).unwrap_or(error))?;
        cron.find_next_occurrence(&Utc::now(), false).map_err(|_| "no date matches it")?;
        Ok(Self { cron, zone, text: format!("CRON_TZ={zone} {}", fields.join(" ")) })
    }

    pub(super) fn as_str(&self) -> &str {
        &self.text
    }

    pub(super) fn zone(&self) -> Zone {
        self.zone
    }

    /// Returns the expression without its time zone.
    pub(super) fn fields(&self) -> &str {
        self.text.split_once(' ').map_or("", |(_, fields)| fields)
    }

    pub(super) fn is_due_at_most_daily(&self) -> bool {
        // The last three fields are those of the date.
        self.fields().rsplit(' ').skip(3).all(|field| field.parse::<u8>().is_ok())
    }

    pub(super) fn is_due_in_every_hour(&self) -> bool {
        (0..24).all(|hour| matches!(self.cron.pattern.hour_match(hour), Ok(true)))
    }

    pub fn next_after(&self, time: DateTime<Utc>) -> Option<DateTime<Utc>> {
        self.next_in_zone(time).map(|tick| tick.to_utc())
    }

    pub(super) fn next_in_zone(&self, after: DateTime<Utc>) -> Option<DateTime<Zone>> {
        self.cron.iter_after(after.trunc_subsecs(0).with_timezone(&self.zone)).next()
    }

    /// Returns the latest time, at or before `time`, at which the schedule is due.
    pub(crate) fn last_until(&self, time: DateTime<Utc>) -> Option<DateTime<Utc>> {
        let time = time.trunc_subsecs(0).with_timezone(&self.zone);
        self.cron.find_previous_occurrence(&time, true).ok().map(|tick| tick.to_utc())
    }

    /// Decides which of the ticks after `after` and up to `until` get a job.
    pub(super) fn due(
        &self,
        after: DateTime<Utc>,
        now: DateTime<Utc>,
        until: DateTime<Utc>,
        catching: Catching,
    ) -> DueTicks {
        let ticks = self.ticks(after, now, until, catching.older_ticks);
        // Ticks are left out only after an outage longer than `CATCH_UP`. The latest of those is the one just before the first
        // that remains.
        let first = ticks.first().filter(|_| after < now - CATCH_UP);
        let before_first = first.and_then(|first| self.last_until(first.to_utc() - TimeDelta::seconds(1)));
        let is_expired = |tick: &DateTime<FixedOffset>| {
            let age = (now - tick.to_utc()).to_std().ok();
            age.zip(catching.max_age).is_some_and(|(age, max_age)| age >= max_age)
        };
        let (expired, ticks): (Vec<_>, Vec<_>) =
            ticks.iter().map(DateTime::fixed_offset).partition(is_expired);
        let skipped = expired.last().map(DateTime::to_utc).or(before_first.filter(|tick| *tick > after));
        DueTicks { ticks, skipped }
    }

    /// Returns the ticks after `after` and up to `until`. Of those that are more than [`CATCH_UP`] before `now`, it returns only the
    /// latest `older`. So a long outage neither floods the queue nor loses a monthly job.
    fn ticks(
        &self,
        after: DateTime<Utc>,
        now: DateTime<Utc>,
        until: DateTime<Utc>,
        older: usize,
    ) -> Vec<DateTime<Zone>> {
        let mut start = after.max(until.min(now - CATCH_UP));
        for _ in 0..if start > after { older } else { 0 } {
            let Some(missed) = self.last_until(start).filter(|tick| *tick > after) else { break };
            start = missed - TimeDelta::seconds(1);
        }
        self.cron
            .iter_after(start.trunc_subsecs(0).with_timezone(&self.zone))
            .take_while(|tick| *tick <= until)
            .collect()
    }
}

fn parse(fields: &[&str]) -> Result<Cron, String> {
    // As in Vixie cron, an expression such as "30 2,14 * * *" names fixed times of day. A change to or from daylight saving time
    // neither skips nor repeats those.
    let parser =
        CronParser::builder().year(Year::Disallowed).fixed_time_rule(FixedTimeRule::NoWildcard).build();
    parser.parse(&fields.join(" ")).map_err(|error| error.to_string())
}

/// Rejects a step that is longer than its field. A step restarts when the field wraps around, so `*/90` minutes would mean hourly.
fn check_steps(fields: &[&str]) -> Result<(), String> {
    let Some(first) = FIELDS.len().checked_sub(fields.len()).filter(|first| *first <= 1) else {
        return Ok(());
    };
    for (field, (name, values)) in fields.iter().zip(&FIELDS[first..]) {
        let mut steps = field.split(',').filter_map(|part| part.split_once('/')?.1.parse::<u32>().ok());
        if steps.any(|step| step > *values) {
            return Err(format!(
                "invalid {name} {field:?}: a step cannot exceed {values}, since it restarts when the field wraps around. Use a \
                 larger field, or several schedules"
            ));
        }
    }
    Ok(())
}

/// Returns an error message that names the invalid field. The parser's own error does not name it, so each field is parsed alone.
fn locate(fields: &[&str]) -> Option<String> {
    let names = FIELDS.map(|(name, _)| name);
    if !(5..=6).contains(&fields.len()) {
        return Some(format!("expected five fields: {}", names[1..].join(", ")));
    }
    fields.iter().zip(names.len() - fields.len()..).find_map(|(field, place)| {
        let mut alone = ["*"; 6];
        alone[place] = field;
        parse(&alone).err().map(|error| format!("invalid {} {field:?} ({error})", names[place]))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The ticks in 24 hours, as runs at random moments find them.
    fn day(schedule: &str, start: &str, seed: u64) -> Vec<String> {
        let (schedule, mut random) = (Schedule::from_str(schedule).unwrap(), fastrand::Rng::with_seed(seed));
        let mut after: DateTime<Utc> = start.parse().unwrap();
        let (end, mut ticks) = (after + TimeDelta::days(1), Vec::new());
        while after < end {
            let step = if seed == 0 { 60_000 } else { random.i64(1..3_600_000) };
            let now = end.min(after + TimeDelta::milliseconds(step));
            ticks.extend(
                schedule.ticks(after, now, now, 1).iter().map(|tick| tick.format("%T%.f%:z").to_string()),
            );
            after = now;
        }
        ticks
    }

    #[test]
    fn change_of_the_clocks_neither_skips_nor_repeats_a_tick_whenever_the_runs_happen() {
        let (spring, autumn) = ("2026-03-28T22:00:00Z", "2026-10-24T22:00:00Z");
        for seed in 0..20 {
            let twice_a_day = "CRON_TZ=Europe/Berlin 30 2,14 * * *";
            assert_eq!(day(twice_a_day, spring, seed), ["03:00:00+02:00", "14:30:00+02:00"], "{seed}");
            assert_eq!(day(twice_a_day, autumn, seed), ["02:30:00+02:00", "14:30:00+01:00"], "{seed}");
            for start in [spring, autumn] {
                assert_eq!(day("CRON_TZ=Europe/Berlin */15 * * * *", start, seed).len(), 96, "{seed}");
            }
        }
    }

    #[test]
    fn ticks_keep_their_wall_clock_time_or_their_interval_when_the_clocks_change() {
        for (text, after, expected) in [
            ("CRON_TZ=Europe/London 0 18 * * *", "2025-03-29T18:00:00Z", ["03-30 17:00", "03-31 17:00"]),
            ("CRON_TZ=America/New_York 0 0 * * *", "2024-11-03T04:00:00Z", ["11-04 05:00", "11-05 05:00"]),
            ("CRON_TZ=America/Santiago 0 0 * * *", "2025-09-06T04:00:00Z", ["09-07 04:00", "09-08 03:00"]),
            (
                "CRON_TZ=Australia/Melbourne */30 * * * *",
                "2024-04-06T15:30:00Z",
                ["04-06 16:00", "04-06 16:30"],
            ),
            ("CRON_TZ=America/Los_Angeles * * * * *", "2025-11-02T09:27:00Z", ["11-02 09:28", "11-02 09:29"]),
            ("30 1 * * *", "2022-10-29T23:50:00Z", ["10-30 01:30", "10-31 01:30"]),
        ] {
            let schedule = Schedule::from_str(text).unwrap();
            let first = schedule.next_after(after.parse().unwrap()).unwrap();
            let ticks = [first, schedule.next_after(first).unwrap()];
            assert_eq!(ticks.map(|tick| tick.format("%m-%d %R").to_string()), expected, "{text}");
        }
    }

    #[test]
    fn long_outage_leaves_the_ticks_of_the_last_hour_and_one_for_all_before() {
        let [after, now] = ["2026-01-15T00:00:00Z", "2026-03-10T12:10:00Z"].map(|time| time.parse().unwrap());
        let ticks = |schedule| -> Vec<_> {
            let ticks = Schedule::from_str(schedule).unwrap().ticks(after, now, now, 1);
            ticks.iter().map(|tick| tick.format("%m-%d %R").to_string()).collect()
        };
        assert_eq!(ticks("*/30 * * * *"), ["03-10 11:00", "03-10 11:30", "03-10 12:00"]);
        assert_eq!(ticks("@monthly"), ["03-01 00:00"]);
        assert!(ticks("@yearly").is_empty());
    }

    #[test]
    fn catching_up_finds_the_same_ticks_as_running_all_the_time_also_across_a_change_of_the_clocks() {
        for start in ["2026-03-28T22:00:00Z", "2026-10-24T22:00:00Z"] {
            let after: DateTime<Utc> = start.parse().unwrap();
            let now = after + TimeDelta::days(1);
            for text in ["CRON_TZ=Europe/Berlin 30 2,14 * * *", "CRON_TZ=Europe/Berlin */15 * * * *"] {
                let ticks = Schedule::from_str(text).unwrap().ticks(after, now, now, OLDER_TICKS);
                let ticks: Vec<_> = ticks.iter().map(|tick| tick.format("%T%.f%:z").to_string()).collect();
                assert_eq!(ticks, day(text, start, 0), "{text} from {start}");
            }
        }
    }

    #[test]
    fn steps_within_their_field_mean_what_they_do_in_cron() {
        let new_year = "2026-12-31T23:59:59Z".parse().unwrap();
        for (text, expected) in [
            ("*/60 * * * *", ["01 00:00", "01 01:00", "01 02:00"]),
            ("0 */24 * * *", ["01 00:00", "02 00:00", "03 00:00"]),
            ("0 0 */1 * *", ["01 00:00", "02 00:00", "03 00:00"]),
            ("1-9/2 * * * *", ["01 00:01", "01 00:03", "01 00:05"]),
            ("0 15 2-30/2 * *", ["02 15:00", "04 15:00", "06 15:00"]),
        ] {
            let schedule = Schedule::from_str(text).unwrap();
            let ticks = std::iter::successors(Some(new_year), |time| schedule.next_after(*time)).skip(1);
            assert_eq!(
                ticks.take(3).map(|tick| tick.format("%d %R").to_string()).collect::<Vec<_>>(),
                expected,
                "{text}"
            );
        }
    }

    #[test]
    fn bad_schedule_is_refused_with_the_part_that_is_wrong() {
        for (text, expected) in [
            ("0 25 * * *", "invalid hour \"25\""),
            ("61 0 3 * * *", "invalid second \"61\""),
            ("*/0 * * * *", "invalid minute"),
            ("*/90 * * * *", "invalid minute \"*/90\": a step cannot exceed 60"),
            ("*/120 * * * * *", "invalid second"),
            ("0 1,*/36 * * *", "cannot exceed 24"),
            ("0 23-6 * * *", "invalid hour"),
            ("0 0/2 * * *", "invalid hour"),
            ("0 3 * * Mönday", "invalid day of the week"),
            ("0 3 * *", "five fields"),
            ("", "five fields"),
            ("0 0 30 2 *", "no date matches"),
            ("CRON_TZ=Berlin 0 3 * * *", "\"Berlin\" is not a valid time zone"),
        ] {
            let error = Schedule::from_str(text).unwrap_err();
            assert!(error.contains(expected), "{text}: {error}");
        }
    }
}
