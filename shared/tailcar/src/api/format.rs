//! Formats numbers, durations and names for people to read.

use chrono::{DateTime, Utc};

/// Formats a number with commas, such as `1,234`.
pub fn number(value: u64) -> String {
    match value / 1_000 {
        0 => value.to_string(),
        thousands => format!("{},{:03}", number(thousands), value % 1_000),
    }
}

/// Formats a count, with a plus sign if counting stopped early: `2,000+`.
pub fn at_least(value: u64, is_capped: bool) -> String {
    number(value) + if is_capped { "+" } else { "" }
}

/// Formats a count with its noun, such as `1 job` or `2 jobs`.
pub fn plural(count: impl std::fmt::Display, noun: &str) -> String {
    let count = count.to_string();
    format!("{count} {noun}{}", if count == "1" { "" } else { "s" })
}

pub fn duration(seconds: u64) -> String {
    match (seconds / 86_400, seconds / 3_600 % 24, seconds / 60 % 60) {
        (0, 0, 0) => format!("{seconds} s"),
        (0, 0, minutes) => format!("{minutes} min"),
        (0, hours, 0) => format!("{hours} h"),
        (0, hours, minutes) => format!("{hours} h {minutes} min"),
        (days, 0, _) => format!("{days} d"),
        (days, hours, _) => format!("{days} d {hours} h"),
    }
}

/// Formats the time between `then` and `now`, in either order, such as `5 min`.
pub fn distance(then: DateTime<Utc>, now: DateTime<Utc>) -> String {
    duration((now - then).num_seconds().unsigned_abs())
}

/// Formats an error for the end of a sentence, such as `: "no such user"`. Only the first line is quoted, since a traceback may
/// follow.
pub fn quoted(error: Option<&str>) -> String {
    let line = error.and_then(|error| error.trim().lines().next());
    line.map_or_default(|line| format!(": \"{}\"", line.trim_end()))
}

pub fn milliseconds(count: u64) -> String {
    match count {
        0..1_000 => format!("{count} ms"),
        1_000..10_000 => format!("{}.{} s", count / 1_000, count / 100 % 10),
        _ => duration(count / 1_000),
    }
}

/// Turns a name such as `RUN_NOW` or `run_now` into the label `Run now`.
pub fn label(name: &str) -> String {
    let mut label = name.to_lowercase().replace('_', " ");
    if let Some(first) = label.get_mut(..1) {
        first.make_ascii_uppercase();
    }
    label
}

/// Words the outcome of an action for a job, as in `13 redriven` or `Skipped: not dead`.
pub fn outcome(name: &str) -> String {
    match name {
        "woken" => "made due".to_owned(),
        "changed" => "modified since the preview".to_owned(),
        _ => name.replace('_', " "),
    }
}

/// Shortens a caller's ARN to its last part, such as `user/ada`.
pub fn caller(who: &str) -> &str {
    who.strip_prefix("arn:").and_then(|arn| arn.splitn(5, ':').nth(4)).unwrap_or(who)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbers_and_durations_change_their_form_at_each_unit() {
        assert_eq!([0, 999, 1_000, 1_002_030].map(number), ["0", "999", "1,000", "1,002,030"]);
        assert_eq!(
            [59, 60, 3_600, 3_660, 86_400, 90_000].map(duration),
            ["59 s", "1 min", "1 h", "1 h 1 min", "1 d", "1 d 1 h"]
        );
        assert_eq!([999, 1_250, 10_000].map(milliseconds), ["999 ms", "1.2 s", "10 s"]);
    }
}
