//! Times that only stand for a day, and zones that a column or the dataset implies.

use super::*;
use crate::config::{Config, Session, location::BUNDLED};

const WIRE: &str = "https://wire.example/1";
const GOOGLE: &str = "https://news.google.com/rss/articles/made-up";

fn dataset(zone: &'static str) -> Dataset {
    Dataset { zone: Zone::named(zone), ..Config::load(BUNDLED).unwrap().datasets.remove(0) }
}

fn feed(date: &str, link: &str) -> String {
    format!(
        "<rss><channel><item><title>A</title><link>{link}</link><pubDate>{date}</pubDate></item></channel></rss>"
    )
}

fn table(column: &str, dates: &[&str]) -> String {
    let rows: Vec<_> =
        dates.iter().zip(1..).map(|(date, number)| format!("{date},Title {number}\n")).collect();
    format!("{column},title\n{}", rows.concat())
}

/// The time of each item in UTC, or "unknown".
fn times(dataset: &Dataset, text: &str) -> Vec<String> {
    let items = parse(text.as_bytes(), &Origin::new("s", "a"), dataset).items;
    let time = |item: &FeedItem| {
        item.published_at.unwrap().format(if item.has_time { "%R" } else { "unknown" }).to_string()
    };
    items.iter().map(time).collect()
}

#[test]
fn midnight_is_an_unknown_time_however_it_is_written() {
    let new_york = dataset("America/New_York");
    for dataset in [Dataset { session: Session::always(), ..new_york.clone() }, new_york] {
        for text in [
            feed("Thu, 03 Apr 2025 00:00:00 GMT", WIRE),
            feed("Thu, 03 Apr 2025 04:00:00 GMT", WIRE),
            feed("Thu, 03 Apr 2025 00:00:00 +0200", WIRE),
            table("date", &["2025-04-03 00:00"]),
            table("date", &["1743638400"]),
        ] {
            assert_eq!(times(&dataset, &text), ["unknown"], "{text}");
        }
        let mixed = table("date", &["2025-04-03 00:00:00", "2025-04-03 08:05:00", "2025-04-03 00:00:07"]);
        assert_eq!(times(&dataset, &mixed), ["unknown", "12:05", "04:00"]);
    }
}

#[test]
fn californias_midnight_is_unknown_under_googles_link_or_in_its_form_outside_the_session() {
    for (zone, date, link, expected) in [
        ("America/New_York", "Thu, 03 Apr 2025 07:00:00 GMT", GOOGLE, "unknown"),
        ("America/New_York", "Fri, 03 Jan 2025 08:00:00 GMT", WIRE, "unknown"),
        ("America/New_York", "Fri, 03 Jan 2025 09:00:00 +0100", WIRE, "08:00"),
        ("America/New_York", "Thu, 03 Apr 2025 08:00:00 GMT", GOOGLE, "08:00"),
        ("Asia/Dubai", "Thu, 03 Apr 2025 07:00:00 GMT", GOOGLE, "unknown"),
        ("Asia/Dubai", "Thu, 03 Apr 2025 07:00:00 GMT", WIRE, "07:00"),
    ] {
        assert_eq!(times(&dataset(zone), &feed(date, link)), [expected], "{zone} {date} {link}");
    }
}

#[test]
fn midnight_during_the_session_is_a_time_unless_every_item_has_it() {
    let sydney = dataset("Australia/Sydney");
    assert_eq!(times(&sydney, &feed("Thu, 03 Apr 2025 00:00:00 GMT", WIRE)), ["00:00"]);
    assert_eq!(times(&sydney, &feed("Sat, 05 Apr 2025 00:00:00 GMT", WIRE)), ["unknown"]);
    assert_eq!(times(&sydney, &table("date", &["1743638400", "1743638460"])), ["00:00", "00:01"]);
    assert_eq!(times(&sydney, &table("date", &["1743638400", "1743552000"])), ["unknown"; 2]);
}

#[test]
fn column_that_is_named_after_utc_is_read_in_it() {
    let text = table("published_utc", &["2025-04-03 12:05:00", "2025-04-03 12:05:00-04:00"]);
    assert_eq!(times(&dataset("America/New_York"), &text), ["12:05", "16:05"]);
}

#[test]
fn abbreviation_means_what_it_does_in_the_datasets_zone() {
    let read = |zone| times(&dataset(zone), &table("date", &["2025-04-03 09:45 CST"]));
    assert_eq!(["Asia/Shanghai", "America/New_York"].map(read), [["01:45"], ["15:45"]]);
}
