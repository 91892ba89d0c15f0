//! A range or a catch-up ends only when no headline of a busy wire is left.

use std::collections::HashMap;
use std::sync::{Arc, Mutex};

use axum::extract::Query;
use axum::http::StatusCode;
use axum::{Json, Router, routing::get};
use chrono::{DateTime, TimeDelta, Utc};
use serde_json::json;
use sqlx::PgPool;
use testkit::http::Server;

use super::bench::*;
use super::coverage::clear;
use crate::collect::DatasetReport;
use crate::fixture::Folder;

/// A provider that responds like Alpaca: newest first, in pages, and with both ends of the span.
pub(super) struct Wire {
    pub bench: CollectorBench,
    /// After so many more requests, each gets this status.
    refusal: Arc<Mutex<(usize, StatusCode)>>,
    _server: Server,
}

impl Wire {
    /// It has `count` items between 10:00 and 14:00, or as many for each symbol if the `query` has `s={symbol}`.
    pub(super) async fn new(db: &PgPool, count: i32, query: &str, entries: &str) -> Self {
        let refusal = Arc::new(Mutex::new((usize::MAX, StatusCode::OK)));
        let shared = Arc::clone(&refusal);
        let respond = async move |Query(query): Query<HashMap<String, String>>| {
            let mut refusal = shared.lock().unwrap();
            refusal.0 = refusal.0.checked_sub(1).ok_or(refusal.1)?;
            let symbol = query.get("s").cloned().unwrap_or_default();
            if query.get("unknown") == Some(&symbol) {
                return Err(StatusCode::NOT_FOUND);
            }
            let [start, end] = ["start", "end"].map(|name| query[name].parse::<DateTime<Utc>>().unwrap());
            let [offset, limit] =
                ["page", "limit"].map(|name| query.get(name).map_or(0, |text| text.parse().unwrap()));
            let times =
                (0..count).rev().map(|number| instant("10:00:00") + TimeDelta::hours(4) * number / count);
            let mut times = times.filter(|at| (start..=end).contains(at)).skip(offset);
            let item = |at| {
                let id = format!("{symbol} {at}");
                json!({ "id": id, "headline": id, "url": format!("https://e.org/{id}"), "created_at": at })
            };
            let news: Vec<_> = times.by_ref().take(limit).map(item).collect();
            Ok(Json(json!({ "news": news, "next_page_token": times.next().map(|_| offset + limit) })))
        };
        let server = Server::start(Router::new().route("/", get(respond))).await;
        let source = format!(
            "[[datasets.us8.sources.news]]\nname = 'wire'\nrows = '$.news[*]'\nnext_page = '$.next_page_token'\n\
             fields = {{ published = 'created_at' }}\nurl = '{}/?start={{from}}&end={{to}}&page={{page}}&{query}'\n{entries}",
            server.url()
        );
        let bars = Folder::with(&[("a.csv", &csv(&["AAPL"], &["13:30"], "10"))]);
        Self { bench: CollectorBench::over(db, bars, Folder::with(&[]), &source), refusal, _server: server }
    }

    pub(super) fn refuse_after(&self, requests: usize, status: StatusCode) {
        *self.refusal.lock().unwrap() = (requests, status);
    }

    pub(super) fn recover(&self) {
        self.refuse_after(usize::MAX, StatusCode::OK);
        self.bench.collector.fetcher.end_pauses();
    }

    async fn range_from(&self, from: DateTime<Utc>) -> DatasetReport {
        self.bench.ask(json!({ "dataset": "us8", "from": from, "to": instant("13:59:00") })).await.unwrap()
    }

    /// Follows `next` as the manual says. Returns the jobs for news and the windows that exist then.
    async fn whole_range(&self) -> (i64, i64) {
        let mut next = Some(instant("10:00:00"));
        while let Some(from) = next {
            let report = self.range_from(from).await;
            assert!(!report.news_incomplete && report.next != next, "{report:?}");
            next = report.next;
        }
        let counts = self.bench.counts().await;
        (counts.news_jobs, counts.windows)
    }
}

#[testkit::test(Market)]
async fn range_has_more_headlines_than_one_batch(db: PgPool) {
    assert_eq!(Wire::new(&db, 1_200, "limit=50", "").await.whole_range().await, (1_200, 30));
}

#[testkit::test(Market)]
async fn range_has_more_pages_than_one_fetch(db: PgPool) {
    assert_eq!(Wire::new(&db, 150, "limit=1", "").await.whole_range().await, (150, 30));
}

#[testkit::test(Market)]
async fn range_has_more_bytes_than_one_fetch(db: PgPool) {
    assert_eq!(Wire::new(&db, 80, "limit=5", "max_bytes = 2000").await.whole_range().await, (80, 30));
}

#[testkit::test(Market)]
async fn range_has_more_requests_than_one_run(db: PgPool) {
    assert_eq!(Wire::new(&db, 80, "limit=5", "requests_per_minute = 6").await.whole_range().await, (80, 30));
}

#[testkit::test(Market)]
async fn throttled_range_continues_where_it_was_paused(db: PgPool) {
    let wire = Wire::new(&db, 80, "limit=5", "").await;
    wire.refuse_after(7, StatusCode::TOO_MANY_REQUESTS);

    let next = wire.range_from(instant("10:00:00")).await.next.unwrap();
    assert_eq!(wire.range_from(next).await.next, Some(next));
    wire.recover();

    assert_eq!((wire.range_from(next).await.next, wire.bench.counts().await.news_jobs), (None, 80));
}

#[testkit::test(Market, medium)]
async fn source_that_cannot_get_further_is_named_and_holds_up_no_bars(db: PgPool) {
    for (entries, status, expected) in [
        ("requests_per_minute = 1", None, "raise requests_per_minute"),
        ("max_bytes = 10", None, "is larger than"),
        ("", Some(StatusCode::BAD_GATEWAY), "status 502"),
        ("", Some(StatusCode::TOO_MANY_REQUESTS), "not answered a single request"),
    ] {
        let mut wire = Wire::new(&db, 80, "limit=5", entries).await;
        if let Some(status) = status {
            wire.refuse_after(0, status);
        }

        let report = wire.range_from(instant("10:00:00")).await;

        assert_eq!(
            (report.next, report.news_incomplete, wire.bench.counts().await.windows),
            (None, true, 30)
        );
        assert!(messages(&report)[0].contains(expected), "{report:?}");

        wire.recover();
        let source = &mut wire.bench.collector.config.datasets[0].news[1];
        (source.pace.requests_max, source.max_bytes) = (100, 1_000_000);
        assert_eq!(wire.whole_range().await, (80, 30), "{expected}");
        clear(&db).await;
    }
}

#[testkit::test(Market)]
async fn unknown_symbol_costs_the_others_no_headline(db: PgPool) {
    let wire = Wire::new(&db, 4, "limit=5&s={symbol}&unknown=AMD", "minutes_per_request = 100").await;

    let report = wire.range_from(instant("10:00:00")).await;

    assert_eq!((report.next, report.news_incomplete, report.items.new), (None, true, 7 * 4));
}

#[testkit::test(Market)]
async fn range_outside_the_session_has_its_news(db: PgPool) {
    let wire = Wire::new(&db, 4, "limit=5", "").await;
    assert_eq!(wire.bench.range("10:00:00", "12:30:00", false).await.items.new, 3);
}

#[testkit::test(Market)]
async fn jobs_of_a_range_are_a_tenant_apart_from_the_schedules(db: PgPool) {
    let wire = Wire::new(&db, 8, "limit=50", "").await;
    wire.bench.at("14:00:00").await;

    wire.whole_range().await;

    let tenants = "select ordering_key, count(*) from tailcar_outbox.outbox where destination = 'news' group by 1 order by 1";
    let tenants: Vec<(Option<String>, i64)> = sqlx::query_as(tenants).fetch_all(&db).await.unwrap();
    assert_eq!(tenants, [(Some("catch-up".to_owned()), 6), (None, 2)]);
}

#[testkit::test(Market)]
async fn only_the_jobs_of_a_large_batch_are_bulk(db: PgPool) {
    let bulk = "select count(*) from tailcar_outbox.job where payload @> '{\"is_bulk\": true}'";
    for (count, expected) in [(7, 0..1), (500, 400..501)] {
        Wire::new(&db, count, "limit=500", "").await.whole_range().await;

        let found: i64 = sqlx::query_scalar(bulk).fetch_one(&db).await.unwrap();
        assert!(expected.contains(&found), "{found} of {count}");
    }
}
