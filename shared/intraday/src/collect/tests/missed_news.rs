//! A watch list reads the news that it has missed, over as many minutes as that takes.

use std::time::Duration;

use axum::http::StatusCode;
use chrono::TimeDelta;
use sqlx::PgPool;
use tailcar::lambda::time_left::TimeLeft;

use super::bench::instant;
use super::wire::Wire;
use crate::local::missed_news::MissedNews;

fn whole_morning(wire: &Wire) -> MissedNews<'_> {
    let mut missed = MissedNews::new(&wire.bench.collector.config.datasets[0]);
    missed.add(instant("10:00:00"), instant("14:00:00"), instant("00:00:00"));
    missed
}

/// Reads in this `minute` after 14:00, and returns how many texts are stored then.
async fn read(wire: &Wire, missed: &mut MissedNews<'_>, minute: i64) -> i64 {
    let (collector, now) = (&wire.bench.collector, instant("14:00:00") + TimeDelta::minutes(minute));
    missed.resume(&collector.db, now, instant("00:00:00")).await.unwrap();
    missed.read(collector, TimeLeft::lasting(Duration::from_mins(5))).await.unwrap();
    wire.bench.counts().await.revisions
}

#[testkit::test(Market)]
async fn newest_come_first_and_all_follow_within_each_minutes_budget(db: PgPool) {
    let wire = Wire::new(&db, 80, "limit=5", "requests_per_minute = 3").await;
    let mut missed = whole_morning(&wire);

    assert_eq!(read(&wire, &mut missed, 0).await, 15);
    let oldest = sqlx::query_scalar("select min(published_at) from news_revision").fetch_one(&db).await;
    assert_eq!(oldest.ok(), Some(instant("13:15:00")));
    for minute in 1..20 {
        read(&wire, &mut missed, minute).await;
    }
    assert_eq!(wire.bench.counts().await.news_jobs, 80);
}

#[testkit::test(Market)]
async fn symbols_beyond_the_budget_follow_in_the_next_minutes(db: PgPool) {
    let wire = Wire::new(&db, 1, "limit=5&s={symbol}", "requests_per_minute = 3").await;
    let mut missed = whole_morning(&wire);
    for (minute, stored) in [(0, 3), (1, 6), (2, 8)] {
        assert_eq!(read(&wire, &mut missed, minute).await, stored);
    }
}

#[testkit::test(Market)]
async fn source_that_fails_is_asked_ever_later_until_it_works(db: PgPool) {
    let wire = Wire::new(&db, 8, "limit=5", "").await;
    let mut missed = whole_morning(&wire);
    wire.refuse_after(1, StatusCode::BAD_GATEWAY);

    assert_eq!([read(&wire, &mut missed, 0).await, read(&wire, &mut missed, 1).await], [2, 2]);
    wire.recover();
    assert_eq!([read(&wire, &mut missed, 2).await, read(&wire, &mut missed, 3).await], [2, 8]);
}

#[testkit::test(Market)]
async fn slice_that_was_not_stored_is_fetched_again(db: PgPool) {
    let wire = Wire::new(&db, 8, "limit=5", "").await;
    let (mut missed, collector) = (whole_morning(&wire), &wire.bench.collector);

    *collector.artifacts.broken.lock().unwrap() = true;
    missed.read(collector, TimeLeft::lasting(Duration::from_mins(1))).await.unwrap_err();
    *collector.artifacts.broken.lock().unwrap() = false;

    assert_eq!(read(&wire, &mut missed, 1).await, 8);
}

#[testkit::test(Market)]
async fn outage_beyond_the_look_back_is_read_when_it_ends(db: PgPool) {
    let wire = Wire::new(&db, 8, "limit=5", "delay_minutes = 0").await;
    let mut missed = MissedNews::new(&wire.bench.collector.config.datasets[0]);
    wire.refuse_after(0, StatusCode::BAD_GATEWAY);
    wire.bench.at("10:00:00").await;
    read(&wire, &mut missed, -240).await;
    wire.recover();

    assert_eq!(wire.bench.at("14:00:00").await.items.new, 2);
    assert_eq!(read(&wire, &mut missed, 0).await, 8);
}

#[testkit::test(Market, medium)]
async fn catch_up_waits_while_the_news_jobs_have_a_backlog(db: PgPool) {
    let wire = Wire::new(&db, 2_400, "limit=500", "").await;
    let mut missed = whole_morning(&wire);

    assert!((2_000..2_400).contains(&read(&wire, &mut missed, 0).await));
    sqlx::query("delete from tailcar_outbox.job").execute(&db).await.unwrap();
    assert_eq!(read(&wire, &mut missed, 0).await, 2_400);
}
