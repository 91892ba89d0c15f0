//! Converts between the key of a periodic job and its *tick*, the scheduled time that the job stands for.
//!
//! The tick is stored only in the key. The job's timestamps cannot tell it, because they are later if the job was enqueued late
//! after an outage, or if an operator has had it run again.

use chrono::{DateTime, SecondsFormat, Utc};

/// Returns the key of the periodic job for `tick`, a time at which its cron schedule fires. A job type can have several
/// schedules, and `schedule` is the number of this one, from 1.
///
/// When an operator copies a periodic job, `tailcar_copy_job` gives the copy a key of the same form, so that it keeps the tick.
/// In place of `schedule` it has a number above a million, which no real schedule has.
///
/// The keys of a stored schedule's jobs come from `tailcar_tick_key`. They have the schedule's version as the number, and then a
/// colon and the schedule's key.
pub fn key(tick: DateTime<Utc>, schedule: usize) -> String {
    let time = tick.to_rfc3339_opts(SecondsFormat::Secs, true);
    if schedule == 1 { format!("cron:{time}") } else { format!("cron:{time}#{schedule}") }
}

/// Returns the scheduled time (the tick) that `text`, the key of a periodic job, contains, or `None` if no schedule could have
/// made that text.
pub(crate) fn of_key(text: &str) -> Option<DateTime<Utc>> {
    let (start, schedule) = text.split_once('#').unwrap_or((text, "1"));
    let tick = start.strip_prefix("cron:")?.parse().ok()?;
    let (number, stored_key) = schedule.split_at(schedule.find(':').unwrap_or(schedule.len()));
    (key(tick, number.parse().ok()?) + stored_key == text).then_some(tick)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn key_that_only_resembles_that_of_a_tick_has_none() {
        assert!(of_key("cron:2030-01-31T03:00:00Z#12").is_some());
        assert!(of_key("cron:2030-01-31T03:00:00Z#1893456000000000:customer:#17").is_some());
        for rest in [
            "",
            "daily",
            "2030-01-31",
            "2030-02-31T03:00:00Z",
            "2030-01-31T03:00:00+01:00",
            "2030-01-31T03:00:00Z#x",
            "2030-01-31T03:00:00Z#:acme",
            "2030-01-31T03:00:00Z:acme",
        ] {
            assert_eq!(of_key(&format!("cron:{rest}")), None, "{rest}");
        }
    }
}
