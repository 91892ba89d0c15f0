//! Collects a range of time on request: to replay it, or to fill in history.

use std::time::Duration;

use chrono::TimeDelta;
use serde_json::json;
use sqlx::PgPool;
use tailcar::lambda::time_left::TimeLeft;

use super::bench::*;
use super::provider::Market;
use crate::collect::plan::{Plan, Purpose};
use crate::collect::{CollectRequest, LOOK_BACK};

#[testkit::test(Market)]
async fn backfill_stores_windows_and_bars_without_jobs_or_news(db: PgPool) {
    let bench = CollectorBench::new(&db);
    bench.bars.write("a.csv", &csv(&["AAPL"], &["13:30", "13:31"], "10"));
    bench.news.write("f.xml", &super::news::rss("Apple beats", "13:30"));

    let report = bench.range("13:30:00", "13:32:00", true).await;

    assert_eq!((report.windows.opened.len(), report.jobs), (3, 0));
    let expected = RowCounts { windows: 3, bars: 2, artifacts: 2, objects: 2, ..RowCounts::default() };
    assert_eq!(bench.counts().await, expected);
}

#[testkit::test(Market)]
async fn backfill_reports_a_window_that_differs_and_leaves_it(db: PgPool) {
    let bench = CollectorBench::new(&db);
    bench.bars.write("a.csv", &csv(&["AAPL"], &["13:30", "13:31"], "10"));
    bench.range("13:30:00", "13:31:00", false).await;
    let before = bench.counts().await;
    bench
        .bars
        .write("a.csv", &(csv(&["AAPL"], &["13:30"], "11") + "2018-04-04T13:31:00Z,AAPL,10,10,10,10,1\n"));

    let report = bench.range("13:30:00", "13:31:00", true).await;

    assert_eq!(report.windows.different, [instant("13:30:00")]);
    assert_eq!(report.windows.unchanged, 1);
    assert_eq!(bench.counts().await, before);
}

#[testkit::test(Market)]
async fn backfill_leaves_the_look_back_to_the_schedule(db: PgPool) {
    let clock = tailcar::window::database_now(&db).await.unwrap();
    let bench = CollectorBench::new(&db);
    let mut us8 = bench.collector.config.datasets[0].clone();
    us8.session = crate::config::Session::always();

    let plan = Plan::range(Purpose::Backfill, &us8, clock - TimeDelta::minutes(70), clock, clock);

    assert_eq!(plan.too_recent, 65, "60 minutes, and 5 that an earlier run may be closing");
    assert!(plan.windows.iter().all(|start| clock - *start > LOOK_BACK));
}

#[testkit::test(Market)]
async fn range_that_takes_too_long_says_where_to_continue(db: PgPool) {
    let bench = CollectorBench::new(&db);
    let range = json!({ "dataset": "us8", "from": instant("13:30:00"), "to": instant("13:40:00") });
    let request = CollectRequest::parse(range).unwrap();

    let report = bench.collector.run(&request, TimeLeft::lasting(Duration::ZERO), None).await.unwrap();

    assert_eq!(report.datasets[0].next, Some(instant("13:30:00")));
    assert_eq!(bench.counts().await, RowCounts::default());
}

#[testkit::test(Market)]
async fn range_of_centuries_is_collected_a_month_at_a_time(db: PgPool) {
    let (from, to) = (instant("13:30:00"), "2262-01-01T00:00:00Z".parse().unwrap());

    let plan =
        Plan::range(Purpose::Backfill, &CollectorBench::new(&db).collector.config.datasets[0], from, to, to);

    assert_eq!((plan.windows[0], plan.windows.len()), (from, 10_000));
    assert_eq!(plan.next, Some("2018-05-09T17:15:00Z".parse().unwrap()));
}

#[testkit::test(Market)]
async fn dataset_that_is_not_configured_is_named(db: PgPool) {
    let error = CollectorBench::new(&db).ask(json!({ "dataset": "us9" })).await.unwrap_err();
    assert_eq!(error.to_string(), "unknown dataset \"us9\"");
}

#[testkit::test(Market)]
async fn replay_without_any_file_takes_no_bars_away(db: PgPool) {
    let bench = CollectorBench::new(&db);
    bench.bars.write("a.csv", &csv(&["AAPL"], &["13:30"], "10"));
    bench.at("13:31:00").await;
    std::fs::remove_file(bench.bars.path().join("a.csv")).unwrap();

    let report = bench.range("13:30:00", "13:30:00", false).await;

    assert_eq!(report.windows.postponed, [instant("13:30:00")]);
    assert_eq!(messages(&report), ["us8: no bar file was found, so existing bars are kept"]);
    assert_eq!(bench.counts().await.bars, 1);
}

#[testkit::test(Market)]
async fn replay_leaves_a_window_alone_if_one_of_its_rows_was_rejected(db: PgPool) {
    let bench = CollectorBench::new(&db);
    bench.bars.write("a.csv", &csv(&["AAPL"], &["13:30", "13:31"], "10"));
    bench.range("13:30:00", "13:31:00", false).await;
    let bad = csv(&["AAPL"], &["13:30"], "ten") + "2018-04-04T13:31:00Z,AAPL,11,11,11,11,1\n";
    bench.bars.write("a.csv", &bad);

    let report = bench.range("13:30:00", "13:31:00", false).await;

    assert_eq!(report.windows.postponed, [instant("13:30:00")]);
    assert_eq!(report.windows.corrected.len(), 1, "the other window is corrected");
    assert_eq!(bench.counts().await.bars, 2);
}

#[testkit::test(Market)]
async fn backfill_fills_windows_without_making_or_ending_a_job_and_a_replay_adopts_its_bars(db: PgPool) {
    let mut bench = CollectorBench::new(&db);
    // So that the minute without bars has no job.
    bench.collector.config.datasets[0].triggers.confirm_jumps = false;
    let ignored = async || -> i64 {
        let count =
            "select count(*) from price_bar join backfilled_window using (window_start) where from_backfill";
        sqlx::query_scalar(count).fetch_one(&db).await.unwrap()
    };
    bench.bars.write("a.csv", &csv(&["AAPL"], &["13:30"], "10"));
    bench.range("13:30:00", "13:31:00", false).await;
    bench.bars.write("a.csv", &csv(&["AAPL", "AMD"], &["13:30", "13:31"], "10"));

    let report = bench.range("13:30:00", "13:31:00", true).await;
    assert_eq!(report.windows.postponed, [instant("13:30:00")], "its job has not run");
    assert_eq!((bench.counts().await.price_jobs, ignored().await), (1, 2));

    sqlx::query("delete from tailcar_outbox.job").execute(&db).await.unwrap();
    for (backfill, expected) in [(true, (0, 3)), (false, (2, 0)), (false, (0, 0))] {
        let report = bench.range("13:30:00", "13:31:00", backfill).await;
        assert_eq!((report.jobs, ignored().await), expected);
    }
}

#[testkit::test(Market)]
async fn range_that_is_cut_at_a_close_has_the_news_until_it_continues(db: PgPool) {
    let us8 = Market::new(&db, 1, 10, "max_bytes = 1").bench.collector.config.datasets[0].clone();
    let (from, next_open) = (instant("13:30:00"), instant("13:30:00") + TimeDelta::weeks(1));

    let plan = Plan::range(Purpose::Replay, &us8, from, next_open, next_open + TimeDelta::days(1));

    assert_eq!((plan.next, plan.news_until), (Some(next_open), Some(next_open)));
}
