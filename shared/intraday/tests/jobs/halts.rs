//! A jump without a next bar is reported, once, and is withdrawn if that bar takes it back.

use serde_json::Value;
use sqlx::PgPool;

use crate::pipeline::Pipeline;

const NEXT_OPEN: i64 = 1_440;

/// Collects AAPL's closes, of which an empty one is a minute without a bar. Returns the triggers that were ever found.
async fn after(pipeline: &Pipeline, closes: &[(i64, &str)]) -> Vec<Value> {
    for &(minute, close) in closes {
        pipeline.collect(minute, &Vec::from_iter((!close.is_empty()).then_some(("AAPL", close)))).await;
        pipeline.deliver("price", &pipeline.waiting("price").await).await;
    }
    pipeline
        .rows(
            "select to_jsonb(concat_ws(' ', to_char(window_start at time zone 'America/New_York', 'Dy HH24:MI'), move::real,
                                       case when withdrawn_at is not null then 'withdrawn' end, nullif(revision, 1)))
               from price_trigger order by window_start",
        )
        .await
}

#[testkit::test(Market)]
async fn crash_before_a_halt_is_reported_once_and_gets_its_cause(db: PgPool) {
    let pipeline = Pipeline::shipped(db);
    pipeline.publish("1", "Apple halted after its trial fails", crate::pipeline::at(9)).await;
    assert_eq!(after(&pipeline, &[(6, "100"), (7, "100"), (8, "60"), (10, "")]).await, [""; 0]);
    assert_eq!(after(&pipeline, &[(11, "")]).await, ["Wed 09:38 -0.4"]);
    assert_eq!(after(&pipeline, &[(NEXT_OPEN, "60"), (NEXT_OPEN + 1, "60")]).await, ["Wed 09:38 -0.4"]);
    pipeline.settle().await;
    assert_eq!(pipeline.rows("select to_jsonb(verdict) from explanation").await, ["NEWS"]);
}

#[testkit::test(Market)]
async fn bad_tick_before_a_pause_is_withdrawn(db: PgPool) {
    let pipeline = Pipeline::shipped(db);
    let closes = [(6, "100"), (7, "100"), (8, "60"), (11, ""), (12, "100")];
    assert_eq!(after(&pipeline, &closes).await, ["Wed 09:38 -0.4 withdrawn"]);
}

#[testkit::test(Market)]
async fn jump_at_the_close_is_reported_at_once_and_follows_the_next_open(db: PgPool) {
    let pipeline = Pipeline::shipped(db);
    assert_eq!(after(&pipeline, &[(388, "100"), (389, "100"), (390, "92")]).await, ["Wed 16:00 -0.08"]);
    assert_eq!(after(&pipeline, &[(NEXT_OPEN, "100")]).await, ["Wed 16:00 -0.08 withdrawn"]);
    assert_eq!(after(&pipeline, &[(NEXT_OPEN, "92")]).await, ["Wed 16:00 -0.08 2"]);
}

#[testkit::test(Market)]
async fn rules_that_change_overnight_leave_the_session_before_alone(db: PgPool) {
    let mut pipeline = Pipeline::shipped(db);
    after(&pipeline, &[(388, "100"), (389, "100"), (390, "92")]).await;
    pipeline.config.datasets[0].thresholds.thirty_minutes = rust_decimal::Decimal::ONE;
    assert_eq!(after(&pipeline, &[(NEXT_OPEN, "92")]).await, ["Wed 16:00 -0.08"]);
}
