//! Moves before the open and after the close: their rule, their notices, and what they leave as it is.

use chrono::Utc;
use intraday::config::Config;
use intraday::config::location::BUNDLED;
use serde_json::{Value, json};
use sqlx::PgPool;

use crate::notify::sent;
use crate::pages::get;
use crate::pipeline::{Pipeline, at};

/// Wednesday's last minute, 16:00, and Thursday's first.
const CLOSE: i64 = 390;
const OPEN: i64 = 24 * 60;

/// `triggers` are further entries of that table.
fn pipeline(db: &PgPool, triggers: &str) -> Pipeline {
    let text =
        BUNDLED.replace("# extended_hours", "extended_hours").replace("confirm_jumps = true", triggers);
    let mut config = Config::load(&text).unwrap();
    config.notifications.has_terminal = true;
    // So a move of 2018 is new enough to be told.
    config.datasets[0].bars[0].pace.delay = Utc::now() - at(0);
    Pipeline { config, ..Pipeline::new(db.clone()) }
}

async fn trade(pipeline: &Pipeline, closes: &[(i64, &str)]) {
    for (minute, close) in closes {
        pipeline.collect(*minute, &[("AAPL", close)]).await;
    }
    pipeline.settle().await;
}

async fn triggers(pipeline: &Pipeline) -> Vec<Value> {
    let standing =
        "select to_jsonb(concat_ws(' ', to_char(window_start at time zone 'America/New_York', 'Dy HH24:MI'),
                                              extended_hours, reference_close, close))
                      from price_trigger where withdrawn_at is null order by window_start";
    pipeline.rows(standing).await
}

#[testkit::test(Market)]
async fn two_bars_in_a_row_make_one_trigger_in_each_direction_until_the_open(db: PgPool) {
    let pipeline = pipeline(&db, "");
    let evening = [(CLOSE, "100"), (392, "80"), (393, "100"), (395, "104"), (420, "105"), (421, "120")];
    let morning = [(OPEN - 60, "109"), (OPEN - 50, "96"), (OPEN - 40, "95")];

    trade(&pipeline, &[&evening[..], &morning].concat()).await;

    assert_eq!(triggers(&pipeline).await, ["Wed 16:30 AFTER_CLOSE 100 105", "Thu 08:50 BEFORE_OPEN 100 95"]);
    // Both notices are sent at the same time.
    let mut notices = sent(&pipeline).await;
    notices.sort_by_key(Value::to_string);
    assert_eq!(
        notices,
        [
            "AAPL fell 5 % before the open, to 95 at 08:50 EDT.",
            "AAPL rose 5 % after the close, to 105 at 16:30 EDT."
        ]
    );
}

#[testkit::test(Market)]
async fn move_is_told_again_whenever_two_bars_have_doubled_it_and_then_not_at_the_open(db: PgPool) {
    let pipeline = pipeline(&db, "");
    trade(&pipeline, &[(CLOSE, "100")]).await;

    for bar in (400..).zip(["95", "95", "90.1", "90", "90", "75", "75", "60"]).chain([(OPEN, "70")]) {
        trade(&pipeline, &[bar]).await;
    }

    let fall = |size, price, time| format!("AAPL fell {size} % after the close, to {price} at {time} EDT.");
    assert_eq!(sent(&pipeline).await, [fall(5, 95, "16:11"), fall(10, 90, "16:14"), fall(25, 75, "16:16")]);
}

#[testkit::test(Market)]
async fn doubling_that_is_found_in_an_old_night_is_stored_but_not_told(db: PgPool) {
    let mut pipeline = pipeline(&db, "");
    trade(&pipeline, &[(CLOSE, "100"), (400, "95"), (401, "95")]).await;
    pipeline.config.datasets[0].bars[0].pace.delay = chrono::TimeDelta::zero();

    trade(&pipeline, &[(402, "75"), (403, "75")]).await;

    assert_eq!((triggers(&pipeline).await.len(), sent(&pipeline).await.len()), (2, 1));
}

#[testkit::test(Market)]
async fn move_without_a_cause_has_the_newest_headline_with_an_event_in_its_notice_and_card(db: PgPool) {
    let (pipeline, results) = (pipeline(&db, ""), "Apple Announces Fourth Quarter Results");
    pipeline.publish("older", "Apple names a new CFO", at(395)).await;
    pipeline.publish("results", results, at(398)).await;
    pipeline.publish("photos", "Ten photos of Apple Park", at(399)).await;
    pipeline.settle().await;

    trade(&pipeline, &[(CLOSE, "100"), (400, "110"), (401, "110")]).await;

    let rise = "AAPL rose 10 % after the close, to 110 at 16:11 EDT.";
    let notice = format!("{rise} Newest headline with an event: \"{results}\" https://wire.example/results");
    assert_eq!(sent(&pipeline).await, [notice]);
    let page = get(&pipeline, "/").await.1;
    let (shown, folded) = page.split_once("Other headlines").unwrap();
    assert!(
        shown.contains("No cause found") && shown.contains(results) && !folded.contains(results),
        "{page}"
    );
}

#[testkit::test(Market)]
async fn late_close_and_late_bar_revise_the_night(db: PgPool) {
    let pipeline = pipeline(&db, "");
    trade(&pipeline, &[(400, "105"), (402, "105")]).await;

    for (bar, expected) in [
        ((CLOSE - 1, "100"), &["Wed 16:12 AFTER_CLOSE 100 105"][..]),
        ((CLOSE, "100.5"), &["Wed 16:12 AFTER_CLOSE 100.5 105"]),
        ((401, "101"), &[]),
    ] {
        trade(&pipeline, &[bar]).await;
        assert_eq!(triggers(&pipeline).await, expected);
    }
}

#[testkit::test(Market)]
async fn gap_at_the_open_keeps_its_trigger_and_is_told_only_if_it_has_doubled_or_reversed(db: PgPool) {
    for (open, notices) in [("109", 1), ("110", 2), ("95", 2)] {
        let pipeline = pipeline(&db, "");
        trade(&pipeline, &[(CLOSE, "100"), (400, "105"), (401, "105")]).await;

        trade(&pipeline, &[(OPEN, open)]).await;

        assert_eq!(
            triggers(&pipeline).await,
            ["Wed 16:11 AFTER_CLOSE 100 105", &format!("Thu 09:30 100 {open}")]
        );
        assert_eq!(sent(&pipeline).await.len(), notices, "{open}");
        pipeline.clear().await;
    }
}

#[testkit::test(Market)]
async fn cause_is_sought_since_the_close_and_told_once_even_if_it_comes_in_the_next_session(db: PgPool) {
    for minute in [395, OPEN + 60] {
        let pipeline = pipeline(&db, "");
        pipeline.publish("old", "Apple jumps after an upgrade", at(CLOSE - 5)).await;
        trade(&pipeline, &[(CLOSE, "100"), (400, "105"), (401, "105")]).await;
        trade(&pipeline, &[(OPEN, "106")]).await;

        pipeline.publish("cause", "Apple raises its guidance", at(minute)).await;
        pipeline.settle().await;

        let cause = r#"AAPL: the rise at 16:11 EDT. Possible cause: "Apple raises its guidance""#;
        assert_eq!(sent(&pipeline).await[1..], [json!(format!("{cause} https://wire.example/cause"))]);
        pipeline.clear().await;
    }
}

#[testkit::test(Market)]
async fn declared_split_applies_from_the_morning_on(db: PgPool) {
    let pipeline = pipeline(&db, "splits = [{ symbol = 'AAPL', date = 2018-04-05, ratio = '4:1' }]");
    let morning = [(OPEN - 9, "25"), (OPEN - 8, "25"), (OPEN - 7, "27"), (OPEN - 6, "27")];

    trade(&pipeline, &[&[(CLOSE, "100"), (400, "100"), (401, "100")][..], &morning].concat()).await;

    assert_eq!(triggers(&pipeline).await, ["Thu 09:24 BEFORE_OPEN 25 27"]);
}

#[testkit::test(Market)]
async fn stored_night_changes_no_session_once_the_setting_is_off(db: PgPool) {
    trade(&pipeline(&db, ""), &[(CLOSE, "100"), (400, "105"), (401, "105")]).await;
    let without = Pipeline::shipped(db);

    trade(&without, &[(CLOSE - 1, "100"), (OPEN, "106"), (OPEN + 1, "106")]).await;

    assert_eq!(triggers(&without).await, ["Wed 16:11 AFTER_CLOSE 100 105", "Thu 09:30 100 106"]);
}

#[testkit::test(Market)]
async fn gap_that_was_told_without_the_setting_is_kept_and_not_told_again_once_its_night_is_collected(
    db: PgPool,
) {
    let (mut without, gap) =
        (pipeline(&db, ""), "select to_jsonb(price_trigger) from price_trigger where extended_hours is null");
    without.config.datasets[0].session = Config::load(BUNDLED).unwrap().datasets.remove(0).session;
    trade(&without, &[(CLOSE - 1, "100"), (OPEN, "106")]).await;
    let (stored, told) = (without.rows(gap).await, sent(&without).await);
    assert_eq!((stored.len(), told.len()), (1, 1));
    let with = pipeline(&db, "");

    trade(&with, &[(400, "105"), (401, "105"), (OPEN + 1, "106")]).await;

    assert_eq!(with.rows(gap).await, stored);
    assert_eq!(sent(&with).await.iter().filter(|notice| **notice == told[0]).count(), 1);
}

#[testkit::test(Market)]
async fn newest_day_has_the_evening_first_until_the_next_open(db: PgPool) {
    let pipeline = pipeline(&db, "");
    trade(&pipeline, &[(CLOSE, "100"), (400, "105"), (401, "105"), (402, "108")]).await;

    for (bar, second) in [((403, "109"), "Largest moves"), ((OPEN - 60, "110"), "Before the open")] {
        trade(&pipeline, &[bar]).await;
        let page = get(&pipeline, "/").await.1;
        let evening = page.split_once(second).unwrap().0;
        assert!(
            evening.contains("+9.00 %") && evening.contains("+5.00 % after the close, at 16:11"),
            "{page}"
        );
        assert!(page.contains("<rect class=\"extended\""));
    }
    trade(&pipeline, &[(OPEN, "111")]).await;
    let page = get(&pipeline, "/").await.1;
    assert!(page.contains("+11.00 %") && !page.contains("After the close"), "{page}");
    let day = get(&pipeline, "/day/us8/2018-04-04/AAPL").await.1;
    assert!(day.contains("After the close, at 16:13") && day.contains("<dt>High</dt><dd>100<"), "{day}");
}
