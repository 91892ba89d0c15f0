//! Incidents and healthy days of real workers, and what the verdict says about each. Minutes pass by moving timestamps.

mod backlogs;
mod database;
mod job_types;
mod schedules;
mod setbacks;
mod workers;

use serde_json::Value;
use tailcar::monitor::throughput;

use crate::worker::fixtures::*;

const HAVE_WAITED: &str = "update job set enqueued_at = enqueued_at - interval '20 min'";

async fn json(db: &PgPool, path: &str) -> Value {
    let response = get(&tailcar::api::direct(db.clone()), path).await;
    serde_json::from_str(response.strip_prefix("200 ").expect(&response)).unwrap()
}

/// Each as `kind: summary | advice`.
async fn problems(db: &PgPool) -> Vec<String> {
    let line = |problem: &Value| {
        let [kind, summary, advice] =
            ["kind", "summary", "advice"].map(|field| problem[field].as_str().unwrap());
        format!("{kind}: {summary} | {advice}")
    };
    json(db, "/v1/pipeline").await["problems"].as_array().unwrap().iter().map(line).collect()
}

/// Waits until there is a problem, and asserts that it is the only one and has all `words`.
async fn expect_problem(db: &PgPool, words: &[&str]) -> String {
    println!("waiting for {words:?}");
    let first = std::cell::RefCell::new(Vec::new());
    until(async || {
        first.replace(problems(db).await);
        !first.borrow().is_empty()
    })
    .await;
    let mut problems = first.into_inner();
    assert!(problems.len() == 1 && words.iter().all(|part| problems[0].contains(part)), "{problems:?}");
    problems.remove(0)
}

async fn assert_healthy(db: &PgPool) {
    throughput::record(db).await.unwrap();
    assert_eq!(problems(db).await, [""; 0]);
}

/// The value of a gauge for the destination `calls`.
async fn metric(worker: &Running, name: &str) -> u64 {
    let metrics = get(&worker.router, "/pipeline/metrics").await;
    let prefix = format!("tailcar_{name}{{destination=\"calls\"}} ");
    metrics.lines().find_map(|line| line.strip_prefix(&prefix)).expect(&metrics).parse().unwrap()
}

async fn kill(worker: Running) {
    worker.task.abort();
    worker.task.await.unwrap_err();
}
