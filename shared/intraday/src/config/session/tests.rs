//! The minutes of ordinary and special days, in local time.

use crate::config::calendar::WINDOW;
use crate::config::{Config, ConfigErrors, Dataset};

const WEEKDAYS: &str = "weekdays = ['Mon', 'Tue', 'Wed', 'Thu', 'Fri']";
const NEW_YORK: &str = "America/New_York";

fn dataset(zone: &str, session: &str) -> Result<Dataset, ConfigErrors> {
    let text = format!(
        "[datasets.d]\nzone = '{zone}'\nthresholds = {{ thirty_minutes = '1', session_open = '1' }}\n\
         triggers = {{ previous_close = '1', large_move = '1' }}\n\
         instruments = [{{ symbol = 'A' }}]\nsources.bars = [{{ name = 'b', folder = 'b' }}]\n\
         [datasets.d.session]\n{session}"
    );
    Ok(Config::load(&text)?.datasets.remove(0))
}

/// The first and last minute of each stretch of trading.
fn spans(zone: &str, session: &str, date: &str) -> String {
    spans_of(&dataset(zone, session).unwrap(), date)
}

fn spans_of(dataset: &Dataset, date: &str) -> String {
    let windows = dataset.session_windows(date.parse().unwrap());
    let windows: Vec<_> = windows.map(|start| start.with_timezone(&dataset.zone)).collect();
    let spans = windows.chunk_by(|left, right| *left + WINDOW == *right);
    let spans =
        spans.map(|span| format!("{}-{}", span[0].format("%a %R"), span[span.len() - 1].format("%R")));
    spans.collect::<Vec<_>>().join(", ")
}

#[test]
fn exchange_calendar_knows_holidays_half_days_and_late_days() {
    for (zone, calendar, date, expected) in [
        (NEW_YORK, "XNYS", "2024-11-27", "Wed 09:30-15:59"),
        (NEW_YORK, "XNYS", "2024-11-28", ""),
        (NEW_YORK, "XNYS", "2024-11-29", "Fri 09:30-12:59"),
        (NEW_YORK, "XNYS", "2024-11-30", ""),
        (NEW_YORK, "XNYS", "2025-01-09", ""),
        ("Asia/Seoul", "XKRX", "2024-01-02", "Tue 10:00-15:30"),
        ("Asia/Seoul", "XKRX", "2024-09-17", ""),
        ("Asia/Seoul", "XKRX", "2024-11-13", "Wed 09:00-15:30"),
        ("Asia/Seoul", "XKRX", "2024-11-14", "Thu 10:00-16:30"),
    ] {
        assert_eq!(spans(zone, &format!("calendar = '{calendar}'"), date), expected, "{date}");
    }
}

#[test]
fn entries_beside_a_calendar_amend_it() {
    for (entries, date, expected) in [
        ("last_window = '16:00'", "2024-11-29", "Fri 09:30-13:00"),
        ("first_window = '04:00'\nlast_window = '19:59'", "2024-11-29", "Fri 04:00-16:59"),
        ("last_window = '11:00'", "2024-11-29", "Fri 09:30-11:00"),
        ("last_window = '15:00'", "2024-11-29", "Fri 09:30-12:59"),
        ("holidays = [2024-11-29]", "2024-11-29", ""),
        ("holidays = [2024-11-29]", "2024-11-28", ""),
        ("weekdays = ['Mon']", "2024-11-29", ""),
        ("days.2024-11-28 = { first_window = '11:00' }", "2024-11-28", "Thu 11:00-15:59"),
    ] {
        assert_eq!(spans(NEW_YORK, &format!("calendar = 'XNYS'\n{entries}"), date), expected, "{entries}");
    }
}

#[test]
fn break_has_no_windows() {
    let session = format!(
        "first_window = '09:30'\nlast_window = '15:59'\nbreaks = ['12:00-13:00']\n{WEEKDAYS}\n\
         days = {{ 2024-12-24 = {{ last_window = '11:59' }}, 2024-12-27 = {{ breaks = [] }} }}"
    );
    let spans = |date| spans("Asia/Hong_Kong", &session, date);
    assert_eq!(spans("2024-12-23"), "Mon 09:30-11:59, Mon 13:00-15:59");
    assert_eq!(spans("2024-12-24"), "Tue 09:30-11:59");
    assert_eq!(spans("2024-12-27"), "Fri 09:30-15:59");
}

#[test]
fn session_over_midnight_has_the_date_on_which_it_ends() {
    let session = format!("first_window = '18:00'\nlast_window = '16:59'\n{WEEKDAYS}");
    assert_eq!(spans(NEW_YORK, &session, "2024-03-11"), "Sun 18:00-16:59");
    assert_eq!(spans(NEW_YORK, &session, "2024-03-16"), "", "Friday evening begins no session");
    let paused = format!("{session}\nbreaks = ['23:00-09:00']");
    assert_eq!(spans("Pacific/Auckland", &paused, "2024-03-12"), "Mon 18:00-22:59, Tue 09:00-16:59");
}

#[test]
fn calendar_warns_before_it_runs_out() {
    let session = dataset(NEW_YORK, "calendar = 'XNYS'").unwrap().session;
    let until = session.known_until.unwrap();
    let warns = |days_left| session.calendar_warning(until - chrono::TimeDelta::days(days_left)).is_some();
    assert_eq!([90, 89, -1].map(warns), [false, true, true]);
}

#[test]
fn impossible_session_is_refused() {
    for (session, expected) in [
        ("calendar = 'NYSE'", "calendar: \"NYSE\" is not a built-in calendar: XKRX, XNYS"),
        ("calendar = 'XKRX'", "calendar: requires the dataset's zone to be Asia/Seoul"),
        ("calendar = 'XNYS'\ndays.friday = {}", "days: \"friday\" is not a date such as 2026-12-25"),
        (
            "calendar = 'XNYS'\nbreaks = ['13:00-12:00']",
            "breaks[0]: \"13:00-12:00\" is not a span within the session such as 12:00-13:00",
        ),
    ] {
        assert_eq!(dataset(NEW_YORK, session).unwrap_err().0[0], format!("datasets.d.session.{expected}"));
    }
}

#[test]
fn extended_hours_follow_half_days_weekends_and_the_clocks() {
    let new_york = dataset(NEW_YORK, "calendar = 'XNYS'\nextended_hours = true").unwrap().extended().unwrap();
    for (date, expected) in [
        ("2025-03-07", "Fri 04:00-09:29, Fri 16:00-19:59"),
        ("2025-03-09", ""),
        ("2025-03-10", "Mon 04:00-09:29, Mon 16:00-19:59"),
        ("2025-11-27", ""),
        ("2025-11-28", "Fri 04:00-09:29, Fri 13:00-16:59"),
    ] {
        assert_eq!(spans_of(&new_york, date), expected);
    }
    let own = "calendar = 'XKRX'\nbreaks = ['12:00-13:00']\nextended_hours = '08:00-20:00'";
    let seoul = dataset("Asia/Seoul", own).unwrap().extended().unwrap();
    assert_eq!(spans_of(&seoul, "2025-03-10"), "Mon 08:00-08:59, Mon 15:31-19:59");
}

#[test]
fn extended_hours_must_be_known_and_enclose_the_session() {
    for (entry, expected) in
        [("true", "are not known"), ("'10:00-20:00'", "a span around"), ("1", "a span around")]
    {
        let error =
            dataset("Asia/Seoul", &format!("calendar = 'XKRX'\nextended_hours = {entry}")).unwrap_err();
        assert!(error.to_string().contains(expected), "{error}");
    }
}
