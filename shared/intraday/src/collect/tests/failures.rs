//! A source, the bucket or the database fails: no bar is lost, and no other window is affected.

use std::assert_matches;

use serde_json::json;
use sqlx::PgPool;

use super::alarms::{assert_alarm, assert_no_alarm};
use super::bench::*;
use crate::collect::CollectError;
use crate::collect::run::CorrectedWindow;
use crate::fixture::Folder;

#[testkit::test(Market)]
async fn artifact_that_can_not_be_written_leaves_nothing_and_the_next_run_catches_up(db: PgPool) {
    let bench = CollectorBench::new(&db);
    bench.bars.write("a.csv", &csv(&["AAPL"], &["13:30"], "10"));
    *bench.collector.artifacts.broken.lock().unwrap() = true;

    let failed = bench.ask(json!({ "dataset": "us8", "at": instant("13:31:00") })).await;

    assert_matches!(failed, Err(CollectError::Artifact(_)));
    assert_eq!(bench.counts().await, RowCounts::default());
    *bench.collector.artifacts.broken.lock().unwrap() = false;
    assert_eq!(bench.at("13:32:00").await.windows.opened.len(), 2);
}

const BROKEN_SOURCE: &str =
    "[[datasets.us8.sources.bars]]\nname = \"broken\"\nfolder = \"/no/such/folder\"\n";

#[testkit::test(Market)]
async fn failing_source_stops_no_other_and_is_reported(db: PgPool) {
    let bars = Folder::with(&[("a.csv", &csv(&["AAPL"], &["13:31"], "10"))]);
    let bench = CollectorBench::over(&db, bars, Folder::with(&[]), BROKEN_SOURCE);

    let report = bench.at("13:32:00").await;

    assert_eq!(report.windows.opened, [instant("13:31:00")]);
    assert_eq!(report.windows.postponed, [instant("13:30:00")], "its bars may be in the broken source");
    assert!(
        messages(&report)[0].starts_with("broken: failed to read folder /no/such/folder"),
        "{:?}",
        messages(&report)
    );
}

#[testkit::test(Market)]
async fn window_closed_without_a_source_is_completed_when_the_source_works_again(db: PgPool) {
    let bars = Folder::with(&[("a.csv", &csv(&["AAPL"], &["13:30"], "10"))]);
    let away = Folder::with(&[]);
    let source = BROKEN_SOURCE.replace("/no/such/folder", away.path().to_str().unwrap());
    let bench = CollectorBench::over(&db, bars, Folder::with(&[]), &source);
    std::fs::remove_dir(away.path()).unwrap();
    let alone = bench.at("13:31:00").await;
    assert_eq!((alone.windows.opened.len(), alone.bars_incomplete), (1, true));

    std::fs::create_dir(away.path()).unwrap();
    away.write("b.csv", &csv(&["TSLA"], &["13:30"], "20"));
    let report = bench.at("13:32:00").await;

    assert_eq!(report.windows.corrected, [CorrectedWindow { start: instant("13:30:00"), generation: 2 }]);
    assert!(!report.bars_incomplete);
    let before = bench.counts().await;
    assert_eq!((before.bars, before.price_jobs), (2, 3));
    bench.at("13:32:10").await;
    assert_eq!(bench.counts().await, before, "the same content again is no correction");
}

#[testkit::test(Market)]
async fn window_that_the_database_refuses_affects_no_other_and_leaves_no_object_each_minute(db: PgPool) {
    let bench = CollectorBench::new(&db);
    sqlx::raw_sql("alter table price_bar add constraint no_tsla check (symbol <> 'TSLA')")
        .execute(&db)
        .await
        .unwrap();
    bench.bars.write("a.csv", &csv(&["TSLA"], &["13:30"], "10"));
    bench.bars.write("b.csv", &csv(&["AAPL"], &["13:31"], "10"));

    let report = bench.at("13:32:00").await;
    let before = bench.counts().await;
    let again = bench.at("13:32:10").await;

    assert_eq!(report.windows.opened, [instant("13:31:00")]);
    assert_eq!(again.windows.postponed, [instant("13:30:00")]);
    assert!(report.bars_incomplete && messages(&report)[0].contains("no_tsla"), "{:?}", messages(&report));
    assert_eq!(bench.counts().await, before);

    assert_alarm(&again, "failed to close window", "correct the values");
    bench.bars.write("a.csv", &csv(&["AMD"], &["13:30"], "10"));
    assert_no_alarm(&bench.at("13:32:20").await);
    assert_eq!((bench.counts().await.bars, bench.counts().await.price_jobs), (2, 2));
}

#[testkit::test(Market)]
async fn runs_that_keep_failing_leave_one_object_for_each_window(db: PgPool) {
    let bench = CollectorBench::new(&db);
    bench.bars.write("a.csv", &csv(&["AAPL"], &["13:30", "13:31"], "10"));
    sqlx::raw_sql("alter table price_bar rename to gone").execute(&db).await.unwrap();

    for time in ["13:31:00", "13:32:00", "13:33:00"] {
        bench.ask(json!({ "dataset": "us8", "at": instant(time) })).await.unwrap_err();
    }

    assert_eq!(bench.collector.artifacts.objects.lock().unwrap().len(), 2);
}

#[testkit::test(Market)]
async fn failing_source_takes_no_bars_away(db: PgPool) {
    let healthy = CollectorBench::new(&db);
    healthy.bars.write("a.csv", &csv(&["AAPL"], &["13:30"], "10"));
    healthy.at("13:31:00").await;
    let ailing = CollectorBench::over(&db, Folder::with(&[]), Folder::with(&[]), BROKEN_SOURCE);

    let report = ailing.range("13:30:00", "13:30:00", false).await;

    assert_eq!(report.windows.postponed, [instant("13:30:00")]);
    assert_eq!(ailing.counts().await.bars, 1);
}

/// Documents that do not mean "there are no bars".
const NO_BARS: [&str; 4] = [
    "<html>Too many requests</html>\n",
    "",
    "{\"Note\": \"at most 5 calls a minute\"}\n",
    "when,symbol,open,high,low,close,volume\n2018-04-04T13:30:00Z,AAPL,10,10,10,10,1\n",
];

#[testkit::test(Market)]
async fn document_that_is_no_bars_file_takes_no_bars_away_and_closes_no_window_as_empty(db: PgPool) {
    let bench = CollectorBench::new(&db);
    bench.bars.write("a.csv", &csv(&["AAPL"], &["13:30"], "10"));
    bench.at("13:31:00").await;
    for answer in NO_BARS {
        bench.bars.write("a.csv", answer);

        let replayed = bench.range("13:30:00", "13:30:00", false).await;
        let scheduled = bench.at("13:32:00").await;

        assert_eq!(replayed.windows.postponed, [instant("13:30:00")], "{answer}");
        assert_eq!(scheduled.windows.postponed, [instant("13:31:00")], "{answer}");
        assert!(scheduled.bars_incomplete, "{answer}");
    }
    assert_eq!((bench.counts().await.windows, bench.counts().await.bars), (1, 1));
}
