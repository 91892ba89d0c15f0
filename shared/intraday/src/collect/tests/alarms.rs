//! The manual's remedies for the collector's alarms end the alarm and bring the missing data. Its queries and its request for a
//! range are run as printed.

use chrono::{DateTime, TimeDelta, Utc};
use serde_json::{Value, json};
use sqlx::{AssertSqlSafe, PgPool};

use super::bench::*;
use super::provider::{Market, start, symbol};
use super::wire::Wire;
use crate::collect::DatasetReport;
use crate::collect::lag::lag;
use crate::config::Config;
use crate::config::location::BUNDLED;
use crate::input::error::Severity;

/// The first text between `open` and `close` that follows `heading` on a `page` of the manual.
fn manual(page: &str, heading: &str, open: &str, close: &str) -> String {
    let text = std::fs::read_to_string(format!("{}/../../docs/{page}", env!("CARGO_MANIFEST_DIR"))).unwrap();
    let (_, section) = text.split_once(&format!("# {heading}\n")).unwrap();
    section.split_once(open).unwrap().1.split_once(close).unwrap().0.to_owned()
}

fn query_of(alarm: &str) -> String {
    manual("alarms.md", alarm, "```sql", ";")
}

async fn collect_range(bench: &CollectorBench, from: DateTime<Utc>, to: DateTime<Utc>) -> DatasetReport {
    let mut request: Value =
        serde_json::from_str(&manual("market/deploy.md", "Collect a range", "--event '", "'")).unwrap();
    (request["from"], request["to"]) = (json!(from), json!(to));
    bench.ask(request).await.unwrap()
}

async fn symbols_with_gaps(db: &PgPool) -> Vec<String> {
    // sqlx cannot read a result that has a multirange.
    let symbols = format!("select symbol from ({}) as listed order by 1", query_of("BarsIncomplete"));
    sqlx::query_scalar(AssertSqlSafe(symbols)).fetch_all(db).await.unwrap()
}

/// The run has fired the alarm and logged `message`, whose row in the manual's table names `remedy`.
#[track_caller]
pub(super) fn assert_alarm(report: &DatasetReport, message: &str, remedy: &str) {
    let mut logged = report.errors.kept.iter().filter(|error| error.severity == Severity::SourceFailed);
    assert!(report.bars_incomplete && logged.any(|error| error.message.contains(message)), "{report:?}");
    let row = manual("alarms.md", "BarsIncomplete", message, "\n");
    assert!(row.contains(remedy), "{row}");
}

#[track_caller]
pub(super) fn assert_no_alarm(report: &DatasetReport) {
    assert!(!report.bars_incomplete && !report.news_incomplete, "{report:?}");
}

#[testkit::test(Market)]
async fn minutes_that_outages_left_out_are_listed_and_collected_also_at_the_end_of_a_session(db: PgPool) {
    let market = Market::new(&db, 1, 70, "");
    let missing = async || -> Vec<(DateTime<Utc>, DateTime<Utc>)> {
        sqlx::query_as(AssertSqlSafe(query_of("WindowAge"))).fetch_all(&db).await.unwrap()
    };
    let age = async || {
        let newest = sqlx::query_scalar("select max(window_start) from tailcar_outbox.collection_window")
            .fetch_one(&db);
        lag(&market.bench.collector.config.datasets[0], newest.await.unwrap(), start(200))
    };
    for now in [2, 65, 200] {
        market.run(now).await;
    }
    assert_eq!((market.stored().await.len(), age().await), (62, TimeDelta::minutes(134)));

    for (last_before, first_after) in missing().await {
        collect_range(&market.bench, last_before, first_after.min(start(200))).await;
    }

    market.assert_all_stored("two ranges").await;
    assert_eq!(age().await, TimeDelta::zero());
    assert!(missing().await.iter().all(|(last_before, _)| *last_before == start(69)), "only the night");
}

#[testkit::test(Market, medium)]
async fn misspelt_symbol_fires_no_alarm_once_removed_and_has_all_bars_once_corrected(db: PgPool) {
    let mut market = Market::new(&db, 2, 65, "");
    market.bench.collector.config.datasets[0].instruments[1].symbol = "TYPO".to_owned();
    market.provider().refused.insert("TYPO".to_owned());
    market.run(5).await;
    assert_alarm(&market.run(63).await, "some requests failed", "correct or remove");

    market.configure(1, "");
    assert_no_alarm(&market.run(64).await);
    market.configure(2, "");
    assert_no_alarm(&market.run(65).await);

    assert_eq!(market.stored().await.len(), 65 + 61, "the schedule brings only the last hour");
    assert_eq!(symbols_with_gaps(&db).await, ["S0001", "TYPO"]);
    collect_range(&market.bench, start(0), start(64)).await;
    market.assert_all_stored("a range").await;
    assert!(market.is_complete(None, 0, 65).await && market.is_complete(Some("S0001"), 0, 65).await);
}

#[testkit::test(Market)]
async fn delayed_plan_is_not_stale_once_its_delay_is_set(db: PgPool) {
    let mut market = Market::new(&db, 1, 30, "");
    market.provider().lags.insert(symbol(0), 25);
    assert_alarm(&market.run(30).await, "is stale", "`delay_minutes`");

    market.configure(1, "delay_minutes = 25");

    for now in [31, 45, 55] {
        assert_no_alarm(&market.run(now).await);
    }
    market.assert_all_stored("25 minutes later").await;
}

#[testkit::test(Market)]
async fn silence_on_a_day_that_is_declared_a_holiday_fires_no_alarm_then_or_the_next_day(db: PgPool) {
    let mut bench = CollectorBench::new(&db);
    assert_alarm(&bench.at("14:00:00").await, "is stale", "`holidays`");

    let closed = BUNDLED.replace("\ncalendar = ", "\nholidays = ['2018-04-04']\ncalendar = ");
    bench.collector.config.datasets[0].session = Config::load(&closed).unwrap().datasets.remove(0).session;

    assert_no_alarm(&bench.at("14:01:00").await);
    bench.bars.write("a.csv", &csv(&["AAPL"], &["13:30"], "10").replace("04-04", "04-05"));
    assert_no_alarm(&bench.ask(json!({ "dataset": "us8", "at": "2018-04-05T13:31:00Z" })).await.unwrap());
}

#[testkit::test(Market, medium)]
async fn bars_that_were_read_in_the_wrong_zone_are_right_after_setting_it_and_a_range(db: PgPool) {
    let mut bench = CollectorBench::new(&db);
    bench.collector.config.datasets[0].instruments.truncate(1);
    let row = |minute| {
        let time =
            start(minute).with_timezone(&tailcar::zone::Zone::named("America/Chicago")).format("%F %R");
        format!("{time},AAPL,1,999,1,{},1\n", 100 + minute)
    };
    bench.bars.write("a.csv", &format!("t,symbol,o,h,l,c,v\n{}", (0..62).map(row).collect::<String>()));
    let first_close = async || -> i32 {
        let first = "select close::int from price_bar order by window_start limit 1";
        sqlx::query_scalar(first).fetch_one(&db).await.unwrap()
    };
    bench.at("13:31:00").await;
    assert_alarm(&bench.at("14:31:00").await, "is stale", "`zone`");

    bench.collector.config.datasets[0].bars[0].shape.zone =
        Some(tailcar::zone::Zone::named("America/Chicago"));

    assert_no_alarm(&bench.at("14:32:00").await);
    assert_eq!(first_close().await, 160, "the schedule corrects only the last hour");
    collect_range(&bench, start(0), start(61)).await;
    assert_eq!((first_close().await, bench.counts().await.bars), (100, 62));
}

#[testkit::test(Market, medium)]
async fn provider_that_limits_its_requests_brings_all_bars_within_a_budget(db: PgPool) {
    let mut market = Market::new(&db, 9, 12, "");
    market.provider().limit = Some(3);
    assert_alarm(&market.run(1).await, "is rate limiting", "`requests_per_minute`");

    market.configure(9, "requests_per_minute = 3");

    for now in 2..=14 {
        assert_no_alarm(&market.run(now).await);
    }
    market.assert_all_stored("in turns").await;
}

#[testkit::test(Market)]
async fn gaps_of_a_budget_that_is_too_small_are_filled_once_it_is_raised(db: PgPool) {
    let mut market = Market::new(&db, 3, 20, "requests_per_minute = 1");
    assert_alarm(&market.run(20).await, "has gaps before", "raise `requests_per_minute`");
    assert_eq!(symbols_with_gaps(&db).await, ["S0001", "S0002"]);

    market.configure(3, "requests_per_minute = 3");

    assert_no_alarm(&market.run(21).await);
    assert!(symbols_with_gaps(&db).await.is_empty());
    market.assert_all_stored("the next run").await;
}

#[testkit::test(Market)]
async fn gap_of_an_unreadable_row_is_filled_once_the_row_that_the_report_names_is_fixed(db: PgPool) {
    let mut bench = CollectorBench::new(&db);
    bench.collector.config.datasets[0].instruments.truncate(1);
    let rows = csv(&["AAPL"], &["13:30", "13:31", "13:44"], "10");
    bench.bars.write("a.csv", &rows.replace("13:31:00Z,AAPL,10", "13:31:00Z,AAPL,ten"));
    let report = bench.at("13:45:00").await;
    assert_alarm(&report, "has gaps before", "unreadable rows");
    assert!(messages(&report)[1].starts_with("bars/a.csv, line 3"), "{report:?}");

    bench.bars.write("a.csv", &rows);

    assert_no_alarm(&bench.at("13:45:10").await);
    assert_eq!((bench.counts().await.bars, symbols_with_gaps(&db).await), (3, vec![]));
}

#[testkit::test(Market)]
async fn response_that_was_too_large_is_read_once_max_bytes_is_raised(db: PgPool) {
    let mut market = Market::new(&db, 2, 5, "max_bytes = 10");
    assert_alarm(&market.run(5).await, "is larger than", "raise `max_bytes`");

    market.configure(2, "max_bytes = 10000");

    assert_no_alarm(&market.run(6).await);
    market.assert_all_stored("the next run").await;
}

#[testkit::test(Market)]
async fn file_that_was_left_out_is_read_once_max_bytes_is_raised(db: PgPool) {
    let mut bench = CollectorBench::new(&db);
    bench.bars.write("a.csv", &csv(&["AAPL"], &["13:30"], "10"));
    bench.collector.config.datasets[0].bars[0].max_bytes = 10;
    assert_alarm(&bench.at("13:31:00").await, "files were skipped", "raise `max_bytes`");

    bench.collector.config.datasets[0].bars[0].max_bytes = 1_000;

    assert_no_alarm(&bench.at("13:32:00").await);
    assert_eq!(bench.counts().await.bars, 1);
}

#[testkit::test(Market)]
async fn gaps_that_a_rate_limit_left_in_a_range_are_filled_by_repeating_it_after_the_pause(db: PgPool) {
    let market = Market::new(&db, 4, 5, "concurrency = 1");
    market.provider().limit = Some(2);
    market.tick(100);
    for _ in 0..2 {
        assert_eq!(collect_range(&market.bench, start(0), start(4)).await.gaps[0].instruments, 2);
    }

    market.tick(101);

    assert!(collect_range(&market.bench, start(0), start(4)).await.gaps.is_empty());
    market.assert_all_stored("a minute later").await;
}

#[testkit::test(Market)]
async fn range_whose_one_symbol_exceeds_the_budget_is_complete_only_in_shorter_ranges(db: PgPool) {
    let market = Market::new(&db, 1, 6, "requests_per_minute = 1\nminutes_per_request = 3");
    market.tick(100);
    for _ in 0..2 {
        assert!(!collect_range(&market.bench, start(0), start(5)).await.gaps.is_empty());
    }

    assert!(collect_range(&market.bench, start(3), start(5)).await.gaps.is_empty());

    market.assert_all_stored("the second half").await;
}

#[testkit::test(Market)]
async fn headlines_of_an_outage_of_hours_arrive_with_a_range(db: PgPool) {
    let wire = Wire::new(&db, 8, "limit=5", "delay_minutes = 0").await;
    wire.refuse_after(0, axum::http::StatusCode::BAD_GATEWAY);
    assert!(wire.bench.at("10:00:00").await.news_incomplete);
    wire.recover();
    assert!(!wire.bench.at("14:00:00").await.news_incomplete);
    assert_eq!(wire.bench.counts().await.news_jobs, 2);

    collect_range(&wire.bench, instant("10:00:00"), instant("13:59:00")).await;

    assert_eq!(wire.bench.counts().await.news_jobs, 8);
}

mod long {
    use std::time::Duration;

    use super::*;
    use crate::collect::tests::coverage::clear;

    #[testkit::test(Market)]
    async fn slow_provider_brings_all_bars_after_each_remedy(db: PgPool) {
        for (remedy, entries) in [
            ("`concurrency`", "concurrency = 12\ntimeout_seconds = 2"),
            ("`symbols_per_request`", "concurrency = 1\ntimeout_seconds = 2\nsymbols_per_request = 12"),
            ("`timeout_seconds`", "concurrency = 1\ntimeout_seconds = 20"),
        ] {
            let mut market = Market::new(&db, 12, 2, "concurrency = 1\ntimeout_seconds = 2");
            market.provider().latency = Duration::from_millis(200);
            assert_alarm(&market.run(1).await, "took longer than", remedy);

            market.configure(12, entries);

            assert_no_alarm(&market.run(2).await);
            market.assert_all_stored(remedy).await;
            clear(&db).await;
        }
    }
}
