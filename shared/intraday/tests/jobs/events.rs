//! Integration events about explanations, and that any order of bars, news and kills ends in the same ones.

use std::collections::BTreeMap;

use fastrand::Rng;
use serde_json::{Value, json};
use sqlx::PgPool;

use crate::choice::{choosing, judge};
use crate::pipeline::{DESTINATIONS, Pipeline, at};

fn publishing(mut pipeline: Pipeline, queue: &str) -> Pipeline {
    pipeline.config.datasets[0].triggers.publish_to = Some(queue.to_owned());
    pipeline
}

async fn events(pipeline: &Pipeline) -> Vec<Value> {
    pipeline
        .rows("select body::jsonb from tailcar_outbox.integration_event where destination like 'moves%' order by sequence")
        .await
}

#[testkit::test(Market)]
async fn each_explanation_revision_and_withdrawal_is_published_once(db: PgPool) {
    let pipeline = publishing(Pipeline::new(db), "moves");
    pipeline.collect(30, &[("AAPL", "102")]).await;
    pipeline.collect(0, &[("AAPL", "100")]).await;
    pipeline.settle().await;
    pipeline.publish("cause", "Apple raises its guidance \u{ffff}", at(25)).await;
    pipeline.settle().await;
    // The first is no part of the evidence.
    for (minute, close) in [(5, "100"), (30, "103"), (30, "100"), (30, "102")] {
        pipeline.collect(minute, &[("AAPL", close)]).await;
        pipeline.settle().await;
    }
    pipeline.deliver_all("explain").await;

    let events = events(&pipeline).await;
    let summary = |event: &Value| {
        json!([event["sequence"], event["type"], event["trigger"]["verdict"], event["trigger"]["move"]])
    };
    assert_eq!(
        events.iter().map(summary).collect::<Value>(),
        json!([
            [1, "EXPLAINED", "NO_CAUSE_FOUND", "0.02"],
            [2, "REVISED", "NEWS", "0.02"],
            [3, "REVISED", "NEWS", "0.03"],
            [4, "WITHDRAWN", null, null],
            [5, "EXPLAINED", "NEWS", "0.02"],
        ])
    );
    let manual = include_str!("../../../../docs/market.md").split("```json").nth(1).unwrap();
    let mut documented: Value = serde_json::from_str(manual.split("```").next().unwrap()).unwrap();
    for shortened in ["explanation", "evidence"] {
        documented["trigger"][shortened] = events[1]["trigger"][shortened].clone();
    }
    assert_eq!(events[1], documented);
}

#[testkit::test(Market)]
async fn trigger_that_is_withdrawn_before_its_explanation_is_never_published(db: PgPool) {
    let pipeline = publishing(Pipeline::new(db), "moves");
    for (minute, close) in [(0, "100"), (30, "102"), (30, "100")] {
        pipeline.collect(minute, &[("AAPL", close)]).await;
        pipeline.deliver_all("price").await;
    }
    pipeline.settle().await;

    assert_eq!(pipeline.jobs("explain").await, [("STALE".to_owned(), 1)]);
    assert_eq!(events(&pipeline).await.len(), 0);
}

#[testkit::test(Market, medium)]
async fn bars_of_a_backfill_publish_nothing_even_through_later_jobs(db: PgPool) {
    let mut pipeline = publishing(Pipeline::new(db), "moves");
    pipeline.config.datasets[0].triggers.previous_close = "0.05".parse().ok();
    // These would give another previous close, push the real one out of the lead-in, and move earlier.
    let empty = (-1_170..-1_050).chain([0, 31]);
    for minute in empty.clone() {
        pipeline.collect(minute, &[]).await;
    }
    sqlx::query("delete from tailcar_outbox.job").execute(&pipeline.db).await.unwrap();
    for (minute, close) in [(-1_171, "90"), (1, "100"), (32, "102")] {
        pipeline.collect(minute, &[("AAPL", close)]).await;
    }
    pipeline.settle().await;
    let announced = events(&pipeline).await;
    assert_eq!(announced.len(), 2);

    for minute in empty {
        pipeline.backfill(minute, &[("AAPL", "103")]).await;
    }
    pipeline.backfill(1, &[("AAPL", "100"), ("AMD", "5")]).await;
    let mark = "insert into backfilled_window select dataset, window_start from tailcar_outbox.collection_window where generation = 2;
                update price_bar set from_backfill = close in (5, 103)";
    sqlx::raw_sql(mark).execute(&pipeline.db).await.unwrap();
    pipeline.collect(33, &[("AAPL", "102"), ("AMD", "10")]).await;
    pipeline.settle().await;

    assert_eq!(events(&pipeline).await, announced);
}

#[derive(Clone)]
enum Input {
    Bars(i64, Vec<(&'static str, String)>),
    News(&'static str, i64),
}

/// A gap, a bad tick, a move of one symbol that doubles and one of all, with news before and after them.
fn inputs() -> Vec<Input> {
    let mut noise = Rng::with_seed(1);
    let bars = [-1_052, -1_051].into_iter().chain((0..72).step_by(4)).map(|minute| {
        let closes = ["AAPL", "AMD", "INTC", "MSFT", "TSLA"].map(|symbol| {
            let level = match (symbol, minute) {
                ("AAPL", 0..) => 80,
                ("MSFT", 12) => 10,
                ("TSLA", 16..24) => 104,
                ("TSLA", 24..) => 110,
                _ => 100,
            };
            (symbol, (level * if minute < 60 { 100 } else { 96 } + noise.i32(-9..=9)).to_string())
        });
        Input::Bars(minute, closes.into())
    });
    let news = [
        ("Apple cuts its forecast", -1_000),
        ("Tesla is sued", 10),
        ("Tesla receives a takeover offer", 50),
        ("AMD opens an office", 55),
        ("A strike worries the tech sector", 58),
    ];
    bars.chain(news.map(|(title, minute)| Input::News(title, minute))).collect()
}

impl Input {
    /// Unless it `is_final`, a bar is missing and another is wrong, or the item has another text and time.
    async fn arrive(&self, pipeline: &Pipeline, is_final: bool) {
        match self {
            Self::News(title, minute) if is_final => pipeline.publish(title, title, at(*minute)).await,
            Self::News(title, _) => {
                pipeline.publish(title, "Apple and Tesla miss profit estimates", at(5)).await;
            }
            Self::Bars(minute, closes) => {
                let mut closes: Vec<_> =
                    closes.iter().map(|(symbol, close)| (*symbol, close.as_str())).collect();
                if !is_final {
                    closes.pop();
                    closes[1].1 = "10700";
                }
                pipeline.collect(*minute, &closes).await;
            }
        }
    }
}

/// Runs some of the waiting jobs, those of each destination side by side, and kills some before they commit.
async fn work_a_little(pipeline: &Pipeline, random: &mut Rng) {
    pipeline.pass_time().await;
    let mut deliveries = Vec::new();
    for destination in DESTINATIONS {
        let mut messages = pipeline.waiting(destination).await;
        random.shuffle(&mut messages);
        messages.truncate(random.usize(0..4));
        if random.u8(..) < 50
            && let Some(message) = messages.pop()
        {
            pipeline.kill_before_commit(destination, message).await;
        }
        deliveries.push(async move { pipeline.deliver(destination, &messages).await });
    }
    futures::future::join_all(deliveries).await;
}

/// The explanations, and what a receiver of the events believes them to be.
async fn outcome(pipeline: &Pipeline) -> (Vec<Value>, Vec<Value>) {
    pipeline.settle().await;
    let mut newest = BTreeMap::<String, Value>::new();
    for event in events(pipeline).await {
        let before = newest.insert(event["trigger_id"].to_string(), event.clone()).unwrap_or_default();
        assert_eq!(event["sequence"], before["sequence"].as_i64().unwrap_or(0) + 1);
        assert_eq!(event["type"] == "EXPLAINED", before["trigger"]["verdict"].is_null());
    }
    let told = newest.values().filter(|event| event["type"] != "WITHDRAWN").map(|event| &event["trigger"]);
    let stored = "select jsonb_build_array(verdict, body, evidence) from explanation order by symbol, rule, direction, window_start";
    (
        pipeline.rows(stored).await,
        told.map(|told| json!([told["verdict"], told["explanation"], told["evidence"]])).collect(),
    )
}

mod long {
    use super::*;

    #[testkit::test(Market)]
    async fn any_order_of_bars_news_and_kills_ends_in_the_same_verdicts_and_evidence(db: PgPool) {
        let db = testkit::pools::crowd(&db, 6).await;
        // Each further headline changes its answer.
        let model = judge(|headlines| headlines.len() % 3);
        let with_model = choosing(Pipeline::shipped(db.clone()), model.wait(), "calls_per_move = 20");
        for pipeline in [Pipeline::shipped(db.clone()), Pipeline::new(db), with_model] {
            let pipeline = publishing(pipeline, "moves.fifo");
            pipeline.clear().await;
            for input in inputs() {
                input.arrive(&pipeline, true).await;
            }
            let (expected, _) = outcome(&pipeline).await;
            for verdict in ["NEWS", "MARKET_MOVE", "NO_CAUSE_FOUND"] {
                assert!(expected.iter().any(|explanation| explanation[0] == verdict), "{verdict}");
            }

            for seed in 0..3 {
                pipeline.clear().await;
                let (mut random, mut due) = (
                    Rng::with_seed(seed),
                    inputs().into_iter().map(|input| (input, false)).collect::<Vec<_>>(),
                );
                while !due.is_empty() {
                    let (input, is_correction) = due.swap_remove(random.usize(..due.len()));
                    let is_final = is_correction || random.bool();
                    input.arrive(&pipeline, is_final).await;
                    due.extend((!is_final).then_some((input, true)));
                    work_a_little(&pipeline, &mut random).await;
                }
                let (stored, told) = outcome(&pipeline).await;
                assert_eq!(stored, expected, "seed {seed}");
                assert_eq!(told, expected, "seed {seed}");
            }
        }
    }
}
