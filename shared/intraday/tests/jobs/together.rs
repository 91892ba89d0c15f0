//! Shares that move with their sector or the market get its report, whenever that arrives.

use serde_json::{Value, json};
use sqlx::PgPool;

use crate::pages::get;
use crate::pipeline::{Pipeline, at};

const SYMBOLS: [&str; 6] = ["AMD", "INTC", "AAPL", "AMZN", "MSFT", "TSLA"];

/// The first `count` symbols fall by 5 %.
async fn fall(db: PgPool, count: usize) -> Pipeline {
    let pipeline = Pipeline::new(db);
    let mut closes = SYMBOLS.map(|symbol| (symbol, "100"));
    pipeline.collect(0, &closes).await;
    closes[..count].iter_mut().for_each(|close| close.1 = "95");
    pipeline.collect(1, &closes).await;
    pipeline.settle().await;
    pipeline
}

/// Intel's verdict and the basis of its best headline, once `title` has been read.
async fn after(pipeline: &Pipeline, title: &str) -> Value {
    pipeline.publish(title, title, at(5)).await;
    pipeline.settle().await;
    let best =
        "select jsonb_build_array(verdict, evidence -> 1 -> 'basis') from explanation where symbol = 'INTC'";
    pipeline.rows(best).await.remove(0)
}

#[testkit::test(Market)]
async fn peers_are_shown_together_and_a_late_headline_about_one_can_give_both_their_sectors_report(
    db: PgPool,
) {
    let pipeline = fall(db, 2).await;
    for title in ["Chip stocks slide on new tariffs", "Intel shows a chip"] {
        assert_eq!(after(&pipeline, title).await, json!(["NO_CAUSE_FOUND", null]));
    }
    assert_eq!(after(&pipeline, "AMD hires chip designers").await, json!(["NEWS", "SECTOR"]));

    let (_, page) = get(&pipeline, "/").await;
    assert!(
        page.contains("It moved together with AMD -5 %.")
            && page.contains("It moved together with INTC -5 %.")
    );
    assert_eq!(page.matches(">Chip stocks slide").count(), 2);
}

#[testkit::test(Market)]
async fn share_that_falls_with_the_market_gets_only_the_markets_cause(db: PgPool) {
    let pipeline = fall(db, 4).await;
    assert_eq!(after(&pipeline, "Intel falls on a new logo").await, json!(["MARKET_MOVE", null]));
    assert_eq!(after(&pipeline, "Stocks fall as oil climbs").await, json!(["MARKET_MOVE", "MARKET"]));
}

#[testkit::test(Market)]
async fn stored_cause_that_rests_on_several_headlines_is_still_shown(db: PgPool) {
    let pipeline = fall(db, 2).await;
    after(&pipeline, "Intel falls on a new logo").await;
    let earlier = "update explanation set evidence = replace(evidence::text, 'REPORT', 'COVERAGE')::jsonb";
    sqlx::query(earlier).execute(&pipeline.db).await.unwrap();
    assert!(get(&pipeline, "/").await.1.contains("Intel falls on a new logo"));
}
