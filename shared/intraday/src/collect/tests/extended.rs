//! Extended hours are collected beside a session, and take nothing from it.

use std::time::Duration;

use serde_json::{Value, json};
use sqlx::PgPool;
use tailcar::lambda::time_left::TimeLeft;

use super::provider::{Market, start, symbol};
use crate::collect::{CollectRequest, DatasetReport};

/// A session of 20 minutes with five before and 40 after it. One of its two symbols has a bar on either side.
fn market(db: &PgPool, entries: &str) -> Market {
    let mut market = Market::new(db, 2, 20, "");
    market.extended_hours = "'13:25-14:30'";
    market.configure(2, entries);
    market.provider().closes.extend([-2, 21].map(|minute| ((symbol(0), minute), 110)));
    market
}

async fn run(market: &Market, request: Value) -> Vec<DatasetReport> {
    let (request, time) =
        (CollectRequest::parse(request).unwrap(), TimeLeft::lasting(Duration::from_mins(1)));
    market.bench.collector.run(&request, time, None).await.unwrap().datasets
}

#[testkit::test(Market)]
async fn silence_outside_the_session_is_no_gap_and_the_session_costs_no_further_request(db: PgPool) {
    let market = market(&db, "");

    for (minute, requests) in [(0, 2), (15, 2), (23, 4), (66, 4)] {
        let reports = run(&market, market.tick(minute)).await;
        assert!(reports.iter().all(|report| !report.bars_incomplete), "{reports:?}");
        assert_eq!(market.provider().requests, requests, "{minute}");
    }

    market.assert_all_stored("extended").await;
    assert!(market.is_complete(Some(&symbol(1)), -5, 60).await);
    let gaps = sqlx::query_scalar::<_, i64>("select count(*) from bar_coverage where gaps <> '{}'");
    assert_eq!(gaps.fetch_one(&db).await.unwrap(), 0);
}

#[testkit::test(Market)]
async fn session_and_extended_hours_share_the_requests_of_a_minute(db: PgPool) {
    let market = market(&db, "requests_per_minute = 3");

    for minute in [0, 23, 24] {
        run(&market, market.tick(minute)).await;
        assert!(market.provider().requests <= 3, "{minute}");
    }

    market.assert_all_stored("limited").await;
}

#[testkit::test(Market)]
async fn range_includes_its_extended_hours(db: PgPool) {
    let market = market(&db, "");
    market.tick(100);

    let reports = run(&market, json!({"dataset": "us8", "from": start(-3), "to": start(22)})).await;

    let opened = reports.iter().map(|report| (report.dataset.as_str(), report.windows.opened.len()));
    assert_eq!(opened.collect::<Vec<_>>(), [("us8", 20), ("us8.extended", 6)]);
    market.assert_all_stored("range").await;
}
