//! A gap with the size of a split is called a possible one, unless a headline reports the move.

use sqlx::PgPool;

use crate::notify::sent;
use crate::pages::get;
use crate::pipeline::{Pipeline, at};

/// AAPL closed at 100 and opens at `price`. The move is found in time for a notice, and `headline` is not read yet.
async fn open_at(db: &PgPool, price: &str, headline: &str) -> Pipeline {
    let mut pipeline = Pipeline::shipped(db.clone());
    pipeline.config.notifications.has_terminal = true;
    pipeline.clear().await;
    pipeline.publish("1", headline, at(-10)).await;
    for (minute, close) in [(-1_050, "100"), (0, price), (1, price)] {
        pipeline.collect(minute, &[("AAPL", close)]).await;
    }
    pipeline.deliver_all("price").await;
    sqlx::query("update price_trigger set created_at = $1").bind(at(2)).execute(db).await.unwrap();
    pipeline
}

async fn explanation(pipeline: &Pipeline) -> String {
    pipeline.rows("select to_jsonb(body) from explanation").await[0].to_string()
}

#[testkit::test(Market, medium)]
async fn possible_split_is_named_unless_a_report_of_the_move_explains_it(db: PgPool) {
    for (price, headline, ratio, is_named, verdict) in [
        ("148", "Apple Soars After It Agrees to Be Acquired", "2:3", false, "NEWS"),
        ("50", "Apple Plunges After It Cuts Its Guidance", "2:1", false, "NEWS"),
        ("25", "Apple downgraded to hold", "4:1", true, "NO_CAUSE_FOUND"),
        ("66.7", "Apple downgraded to hold", "3:2", true, "NO_CAUSE_FOUND"),
        ("950", "Apple wins an award, raises its outlook", "1:10", true, "NO_CAUSE_FOUND"),
        ("50", "Apple slips 1% on a downgrade", "2:1", true, "NO_CAUSE_FOUND"),
    ] {
        let pipeline = open_at(&db, price, headline).await;
        pipeline.deliver_all("news").await;
        pipeline.settle().await;

        let (_, page) = get(&pipeline, "/").await;
        assert!(page.contains(headline), "{headline}");
        for text in [explanation(&pipeline).await, sent(&pipeline).await[0].to_string(), page] {
            assert_eq!(text.contains(&format!("{ratio} split")), is_named, "{text}");
        }
        assert_eq!(pipeline.rows("select to_jsonb(verdict) from explanation").await, [verdict], "{headline}");
    }
}

#[testkit::test(Market)]
async fn split_is_named_in_the_first_notice_before_the_news_are_read(db: PgPool) {
    let pipeline = open_at(&db, "25", "A headline about nobody").await;
    for _ in 0..3 {
        pipeline.deliver_all("explain").await;
    }
    assert!(sent(&pipeline).await[0].to_string().contains("4:1 split"));
}

#[testkit::test(Market)]
async fn fall_that_doubles_during_the_session_is_no_split(db: PgPool) {
    let mut pipeline = open_at(&db, "80", "A headline about nobody").await;
    // Leaves the fall to the rule of the previous close.
    pipeline.config.datasets[0].thresholds.session_open = rust_decimal::Decimal::ONE;
    for (minute, close) in [(299, "78"), (300, "59"), (301, "59")] {
        pipeline.collect(minute, &[("AAPL", close)]).await;
    }
    pipeline.settle().await;
    let splits = "select evidence -> 0 -> 'likely_split' from explanation where rule = 'PREVIOUS_CLOSE'";
    assert_eq!(pipeline.rows(splits).await, [serde_json::Value::Null, serde_json::Value::Null]);
}

#[testkit::test(Market)]
async fn possible_split_has_not_moved_together_with_a_share_that_fell(db: PgPool) {
    let pipeline = Pipeline::shipped(db);
    for (minute, split, fallen) in [(-1_050, "100", "100"), (0, "66.7", "80"), (1, "66.7", "80")] {
        pipeline.collect(minute, &[("AAPL", split), ("MSFT", fallen)]).await;
    }
    pipeline.settle().await;
    let together = "select to_jsonb(symbol) from explanation where body like '%moved together%'";
    assert_eq!(pipeline.rows(together).await, ["MSFT"]);
}
