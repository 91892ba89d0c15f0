//! Windows: none is lost, none is made twice, and only real changes are corrections.

use std::time::Duration;

use serde_json::json;
use sqlx::PgPool;
use tailcar::lambda::time_left::TimeLeft;

use super::bench::*;
use crate::collect::CollectRequest;
use crate::collect::run::CorrectedWindow;
use crate::config::Dataset;

#[testkit::test(Market)]
async fn window_is_committed_with_its_bars_artifact_job_and_event(db: PgPool) {
    let bench = CollectorBench::new(&db);
    bench.bars.write("a.csv", &csv(&["AAPL", "TSLA"], &["13:30"], "164.90"));

    let report = bench.at("13:31:00").await;

    assert_eq!(report.windows.opened, [instant("13:30:00")]);
    assert_eq!((report.bars, report.jobs), (2, 1));
    let counts = bench.counts().await;
    assert_eq!(
        counts,
        RowCounts {
            windows: 1,
            bars: 2,
            price_jobs: 1,
            events: 1,
            artifacts: 1,
            objects: 1,
            ..RowCounts::default()
        }
    );
    let written =
        sqlx::query_scalar!(r#"select close::text as "close!" from price_bar where symbol = 'AAPL'"#);
    assert_eq!(written.fetch_one(&db).await.unwrap(), "164.90");
    let payload: serde_json::Value =
        sqlx::query_scalar("select payload from tailcar_outbox.job").fetch_one(&db).await.unwrap();
    assert_eq!(payload, json!({ "dataset": "us8", "window_start": "2018-04-04T13:30:00Z" }));
}

#[testkit::test(Market)]
async fn collecting_again_leaves_no_row_and_no_object(db: PgPool) {
    let bench = CollectorBench::new(&db);
    bench.bars.write("a.csv", &csv(&["AAPL"], &["13:30", "13:31"], "10"));
    bench.range("13:30:00", "13:33:00", false).await;
    let before = bench.counts().await;

    let replayed = bench.range("13:30:00", "13:33:00", false).await;
    let scheduled = bench.at("13:32:30").await;

    assert_eq!(bench.counts().await, before);
    assert_eq!(replayed.windows.unchanged, 4);
    assert_eq!(scheduled.windows.unchanged, 2, "the look-back is compared too");
}

#[testkit::test(Market)]
async fn other_content_raises_the_generation_and_makes_a_new_job(db: PgPool) {
    let bench = CollectorBench::new(&db);
    bench.bars.write("a.csv", &csv(&["AAPL", "TSLA"], &["13:30"], "10"));
    bench.at("13:31:00").await;
    bench.bars.write("a.csv", &csv(&["AAPL"], &["13:30"], "11"));

    let report = bench.range("13:30:00", "13:30:00", false).await;

    assert_eq!(report.windows.corrected, [CorrectedWindow { start: instant("13:30:00"), generation: 2 }]);
    let counts = bench.counts().await;
    assert_eq!((counts.windows, counts.bars, counts.price_jobs, counts.events), (1, 2, 2, 2));
}

#[testkit::test(Market)]
async fn window_that_loses_all_its_bars_still_gets_a_job(db: PgPool) {
    let bench = CollectorBench::new(&db);
    bench.bars.write("a.csv", &csv(&["AAPL"], &["13:30", "13:31", "13:32"], "10"));
    bench.range("13:30:00", "13:32:00", false).await;
    bench.bars.write("a.csv", &csv(&["AAPL"], &["13:30", "13:32"], "10"));

    bench.range("13:31:00", "13:31:00", false).await;

    let counts = bench.counts().await;
    assert_eq!((counts.bars, counts.price_jobs), (2, 4), "the removed bars may have had triggers");
}

#[testkit::test(Market)]
async fn minute_without_data_is_a_window_without_artifact_and_job(db: PgPool) {
    let bench = CollectorBench::new(&db);

    bench.at("13:31:00").await;

    assert_eq!(bench.counts().await, RowCounts { windows: 1, ..RowCounts::default() });
}

#[testkit::test(Market)]
async fn first_three_minutes_without_a_bar_have_jobs_so_that_a_jump_before_them_is_reported(db: PgPool) {
    let bench = CollectorBench::new(&db);
    bench.bars.write("a.csv", &csv(&["AAPL"], &["13:30"], "10"));

    for (time, jobs) in [("13:31:00", 1), ("13:34:00", 4), ("13:36:00", 4)] {
        bench.at(time).await;
        assert_eq!(bench.counts().await.price_jobs, jobs, "{time}");
    }
}

#[testkit::test(Market)]
async fn bars_that_come_late_correct_the_empty_window(db: PgPool) {
    let bench = CollectorBench::new(&db);
    bench.at("13:31:00").await;
    bench.bars.write("a.csv", &csv(&["AAPL"], &["13:30", "13:31"], "10"));

    let report = bench.at("13:32:00").await;

    assert_eq!(report.windows.opened, [instant("13:31:00")]);
    assert_eq!(report.windows.corrected.len(), 1);
    assert_eq!(bench.generation("13:30:00").await, 2);
    assert_eq!(bench.counts().await.price_jobs, 2);
}

#[testkit::test(Market)]
async fn ten_minutes_without_a_run_leave_no_gap(db: PgPool) {
    let bench = CollectorBench::new(&db);
    bench.bars.write("a.csv", &csv(&["AAPL"], &["13:30", "13:35", "13:41"], "10"));
    bench.at("13:31:00").await;

    let report = bench.at("13:42:00").await;

    let minutes: Vec<_> = (31..=41).map(|minute| instant(&format!("13:{minute}:00"))).collect();
    assert_eq!(report.windows.opened, minutes, "oldest first");
    assert_eq!(bench.counts().await.bars, 3);
}

#[testkit::test(Market)]
async fn last_window_is_caught_up_after_the_session(db: PgPool) {
    let bench = CollectorBench::new(&db);
    assert_eq!(bench.at("20:30:00").await.windows.opened.len(), 31, "19:30 to 20:00");
    assert_eq!(bench.at("21:01:00").await.windows.opened.len(), 0, "outside the look-back");
}

#[testkit::test(Market)]
async fn of_two_collectors_at_once_one_commits_and_the_other_finds_the_same(db: PgPool) {
    let (first, second) = (CollectorBench::new(&db), CollectorBench::new(&db));
    let barrier = std::sync::Arc::new(tokio::sync::Barrier::new(2));
    for bench in [&first, &second] {
        bench.bars.write("a.csv", &csv(&["AAPL"], &["13:30"], "10"));
        let barrier = barrier.clone();
        let both_are_here = Box::pin(async move {
            barrier.wait().await;
        });
        *bench.collector.artifacts.meanwhile.lock().unwrap() = Some(both_are_here);
    }

    let (one, other) = futures::join!(first.at("13:31:00"), second.at("13:31:00"));

    assert_eq!(one.windows.opened.len() + other.windows.opened.len(), 1);
    assert_eq!(one.windows.unchanged + other.windows.unchanged, 1);
    let counts = first.counts().await;
    assert_eq!((counts.windows, counts.bars, counts.price_jobs, counts.artifacts), (1, 1, 1, 1));
}

#[testkit::test(Market)]
async fn window_that_changed_while_it_was_collected_is_fetched_again(db: PgPool) {
    let bench = CollectorBench::new(&db);
    bench.bars.write("a.csv", &csv(&["AAPL"], &["13:30"], "10"));
    bench.at("13:31:00").await;
    // We fetch 11. Before we commit, another collector corrects the window to 12, the newer value.
    bench.bars.write("a.csv", &csv(&["AAPL"], &["13:30"], "11"));
    let newer = csv(&["AAPL"], &["13:30"], "12");
    let other = CollectorBench::new(&db);
    other.bars.write("a.csv", &newer);
    let ours = bench.bars.path().join("a.csv");
    let other_is_faster = Box::pin(async move {
        other.range("13:30:00", "13:30:00", false).await;
        std::fs::write(ours, newer).unwrap();
    });
    *bench.collector.artifacts.meanwhile.lock().unwrap() = Some(other_is_faster);

    let report = bench.range("13:30:00", "13:30:00", false).await;

    assert_eq!(report.windows.unchanged, 1, "fetched again, 12 was there already");
    assert_eq!(bench.generation("13:30:00").await, 2);
    let close = sqlx::query_scalar!(r#"select close::text as "close!" from price_bar"#);
    assert_eq!(close.fetch_one(&db).await.unwrap(), "12");
}

#[testkit::test(Market)]
async fn artifact_that_the_sweeper_deleted_is_written_again(db: PgPool) {
    let bench = CollectorBench::new(&db);
    bench.bars.write("a.csv", &csv(&["AAPL"], &["13:30"], "10"));
    let sweeper = db.clone();
    let swept = Box::pin(async move {
        tailcar::artifact::rows::reclaim(&sweeper, Duration::ZERO, 10).await.unwrap();
    });
    *bench.collector.artifacts.meanwhile.lock().unwrap() = Some(swept);

    let report = bench.at("13:31:00").await;

    assert_eq!(report.windows.opened.len(), 1);
    let counts = bench.counts().await;
    assert_eq!((counts.artifacts, counts.objects), (1, 2));
}

#[testkit::test(Market)]
async fn bars_that_come_minutes_late_complete_a_window_that_has_others(db: PgPool) {
    let bench = CollectorBench::new(&db);
    bench.bars.write("a.csv", &csv(&["AAPL"], &["13:30"], "10"));
    bench.at("13:31:00").await;
    bench.bars.write("a.csv", &csv(&["AAPL", "TSLA"], &["13:30"], "10"));

    bench.at("13:40:00").await;

    assert_eq!(bench.counts().await.bars, 2);
}

#[testkit::test(Market)]
async fn bars_that_a_source_forgets_within_the_hour_stay(db: PgPool) {
    let bench = CollectorBench::new(&db);
    bench.bars.write("a.csv", &csv(&["AAPL"], &["13:30"], "10"));
    bench.at("13:31:00").await;
    bench.bars.write("a.csv", &csv(&["AAPL"], &["13:39"], "10"));

    let report = bench.at("13:40:00").await;

    assert_eq!(report.windows.corrected, []);
    assert_eq!(bench.counts().await.bars, 2);
}

#[testkit::test(Market)]
async fn window_that_has_not_ended_is_never_closed(db: PgPool) {
    let bench = CollectorBench::new(&db);
    bench.ask(json!({ "dataset": "us8", "at": "2261-04-04T14:31:00Z" })).await.unwrap();
    let range = json!({ "dataset": "us8", "from": "2261-04-04T14:31:00Z", "to": "2261-04-04T14:32:00Z" });
    let report = bench.ask(range).await.unwrap();

    let future = "select count(*) from tailcar_outbox.collection_window where window_start > clock_timestamp() - interval '1 min'";
    assert_eq!(sqlx::query_scalar::<_, i64>(future).fetch_one(&db).await.unwrap(), 0);
    assert_eq!(report.next, Some("2261-04-04T14:31:00Z".parse().unwrap()), "says where to continue");
}

#[testkit::test(Market)]
async fn windows_of_all_datasets_come_before_any_news(db: PgPool) {
    let mut bench = CollectorBench::new(&db);
    bench.bars.write("a.csv", &csv(&["AAPL"], &["13:30"], "10"));
    bench.news.write("f.xml", &super::news::rss("Apple beats", "13:29"));
    let us8 = bench.collector.config.datasets[0].clone();
    bench.collector.config.datasets =
        (1..=6).map(|n| Dataset { name: format!("us{n}"), ..us8.clone() }).collect();

    let request = CollectRequest::Schedule { dataset: None, at: Some(instant("13:31:00")) };
    bench.collector.run(&request, TimeLeft::lasting(Duration::from_mins(1)), None).await.unwrap();

    let objects = bench.collector.artifacts.objects.lock().unwrap();
    let windows = objects.iter().take_while(|key| key.starts_with("artifacts/window/")).count();
    assert_eq!(windows, 6, "{objects:?}");
}

#[testkit::test(Market)]
async fn symbol_cut_off_at_the_end_of_a_growing_file_is_not_stored(db: PgPool) {
    let bench = CollectorBench::new(&db);
    let row = "timestamp,open,high,low,close,volume,symbol\n2018-04-04T13:30:00Z,10,10,10,10,1,TSLA\n";
    bench.bars.write("a.csv", row.trim_end_matches("LA\n"));
    let cut = bench.at("13:31:00").await;
    bench.bars.write("a.csv", row);
    bench.at("13:32:00").await;

    let symbols = sqlx::query_scalar::<_, String>("select symbol from price_bar").fetch_all(&db);
    assert_eq!(symbols.await.unwrap(), ["TSLA"]);
    assert!(
        messages(&cut)[0].contains("line 2: the last line does not end with a newline"),
        "{:?}",
        messages(&cut)
    );
}

#[testkit::test(Market)]
async fn tiny_price_without_volume_reaches_readers_with_its_digits_and_its_flag(db: PgPool) {
    let bench = CollectorBench::new(&db);
    let with_volume = csv(&["AAPL"], &["13:30"], "2.715e-8");
    let address = "/v1/bars?dataset=us8&symbol=AAPL&from=2018-04-04T13:30:00Z&to=2018-04-04T13:31:00Z";
    for (text, time, expected) in [
        (with_volume.replace(",1\n", ",\n"), "13:31:00", json!(["0.0000000271500", "0", true])),
        (with_volume, "13:32:00", json!(["0.0000000271500", "1", false])),
    ] {
        bench.bars.write("a.csv", &text);
        bench.at(time).await;
        let bar = &bench.get(address).await["data"][0];
        assert_eq!(json!([bar["mean"], bar["volume"], bar["volume_missing"]]), expected);
    }
}
