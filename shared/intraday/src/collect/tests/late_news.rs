//! The schedule finds the headlines that a provider lists late, and the page warns of those that it leaves out.

use axum::http::StatusCode;
use chrono::{TimeDelta, Utc};
use serde_json::json;
use sqlx::PgPool;

use super::bench::*;
use super::wire::Wire;
use crate::fixture::Folder;

/// Runs the schedule at each of these `minutes` after the wire's first item. Returns how many texts are stored then.
async fn poll(wire: &Wire, minutes: impl Iterator<Item = i64>) -> i64 {
    for minute in minutes {
        let at = instant("10:00:00") + TimeDelta::minutes(minute);
        let report = wire.bench.ask(json!({ "dataset": "us8", "at": at })).await.unwrap();
        assert!(!report.news_incomplete, "{report:?}");
    }
    wire.bench.counts().await.revisions
}

#[testkit::test(Market)]
async fn headline_that_is_listed_75_minutes_late_is_found_by_the_second_fetch(db: PgPool) {
    assert_eq!(poll(&Wire::new(&db, 1, "limit=5", "").await, 75..77).await, 1);
}

#[testkit::test(Market)]
async fn headline_that_is_listed_15_hours_late_costs_no_further_request(db: PgPool) {
    let wire = Wire::new(&db, 1, "limit=5", "interval_minutes = 15").await;
    wire.refuse_after(16, StatusCode::TOO_MANY_REQUESTS);
    assert_eq!(poll(&wire, (900..).step_by(15).take(16)).await, 1);
}

#[testkit::test(Market)]
async fn symbols_that_take_turns_within_a_budget_all_get_their_late_headlines(db: PgPool) {
    let wire = Wire::new(&db, 1, "limit=5&s={symbol}", "requests_per_minute = 4").await;
    wire.refuse_after(8 * 4, StatusCode::TOO_MANY_REQUESTS);
    assert_eq!(poll(&wire, 180..188).await, 8);
}

#[testkit::test(Market)]
async fn source_without_a_delay_is_asked_only_for_the_last_hour(db: PgPool) {
    assert_eq!(poll(&Wire::new(&db, 1, "limit=5", "delay_minutes = 0").await, 61..65).await, 0);
}

#[testkit::test(Market)]
async fn page_warns_if_the_budget_ends_before_the_late_headlines(db: PgPool) {
    let mut wire = Wire::new(&db, 16, "limit=5", "requests_per_minute = 1").await;
    assert_eq!(poll(&wire, 130..132).await, 5);
    assert!(wire.bench.page("/").await.contains("more pages than requests_per_minute"));

    wire.bench.collector.config.datasets[0].news[1].pace.requests_max = 4;
    assert_eq!(poll(&wire, 132..134).await, 9);
    assert!(!wire.bench.page("/").await.contains("more pages than requests_per_minute"));
}

#[testkit::test(Market)]
async fn page_warns_of_a_feed_that_marks_seouls_time_as_gmt_until_its_zone_is_set(db: PgPool) {
    const FORMAT: &str = "%a, %d %b %Y %H:%M:%S GMT";
    let date = (Utc::now() + TimeDelta::hours(8)).format(FORMAT);
    let feed = format!("<rss><item><title>Guidance cut</title><pubDate>{date}</pubDate></item></rss>");
    let folder = Folder::with(&[("a.xml", &feed)]);

    for (entries, is_warned) in
        [(String::new(), true), (format!("zone = 'Asia/Seoul'\ntime = '{FORMAT}'"), false)]
    {
        let source = format!(
            "[[datasets.us8.sources.news]]\nname = 'seoul'\nfolder = '{}'\n{entries}",
            folder.path().display()
        );
        let bench = CollectorBench::over(&db, Folder::with(&[]), Folder::with(&[]), &source);
        let report = bench.at("03:00:00").await;

        assert_eq!((report.items.not_yet_published, report.news_incomplete), (1, false));
        assert_eq!(bench.page("/").await.contains("dated in the future"), is_warned);
    }
}
