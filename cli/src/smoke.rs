//! `tailcar smoke`: sends test jobs that do nothing through each destination of a deployed pipeline, and removes them again.

use std::collections::HashSet;
use std::time::{Duration, Instant};

use serde_json::{Value, json};
use uuid::Uuid;

use crate::init::logical;
use crate::stack::{Stack, checked};
use crate::{Error, concurrency, output, subscribers, table};

/// How long to wait for the test jobs. After a first deploy, the relay may take a minute to start, and Lambda may take another
/// to begin polling a new queue.
const PATIENCE: Duration = Duration::from_mins(3);
const POLL: Duration = Duration::from_secs(2);
/// The kinds of problem, as the API reports them, that keep a test job from running. The kind `blocked` is left out, since
/// right after a first deploy every destination has it, until the relay has started.
const OBSTACLES: [&str; 2] = ["paused", "cannot_start"];

/// Runs the smoke test. Returns whether all test jobs have succeeded. If the relay is started on demand by SQS messages
/// (wake-ups), such a message must have reached it too.
pub async fn run(stack: &Stack) -> Result<bool, Error> {
    concurrency::warn_if_too_low(stack).await;
    subscribers::warn_if_none(stack).await;
    let wakes = stack.output("WakeUrl").is_err() || try_wake_up(stack).await?;
    let run = Uuid::new_v4().to_string();
    let destinations: Vec<&str> = stack.output("Destinations")?.split(',').collect();
    let start =
        json!({ "action": "start_smoke", "run": run, "destinations": destinations, "late_seconds": 0 });
    let job_ids = stack.invoke_operator(&start).await?["job_ids"].take();
    eprintln!(
        "Waiting up to {} minutes for the jobs; a new relay takes a minute to start",
        PATIENCE.as_secs() / 60
    );
    let jobs = wait_for(stack, &job_ids).await?;
    stack.invoke_operator(&json!({ "action": "end_smoke", "run": run, "job_ids": job_ids })).await?;
    let problems = problems(stack).await.unwrap_or_default();
    for destination in destinations {
        let is_paused =
            problems.iter().any(|each| each["kind"] == "paused" && each["destination"] == destination);
        let left = jobs.iter().find(|seen| seen["job"]["destination"] == destination && !has_succeeded(seen));
        let verdict = match left {
            None => "ok".to_owned(),
            Some(seen) if seen["events"][0]["status"] == "NEW" => {
                format!("not sent; {}", if is_paused { "it is paused" } else { "check the relay's log" })
            }
            Some(_) if stack.output(&format!("{}WorkerPolicyArn", logical(destination))).is_ok() => {
                "not finished; check that a worker is running for its queue".to_owned()
            }
            Some(_) => {
                eprintln!(
                    "To see the {destination}-consumer log, run `sam logs` with the name {}ConsumerFunction",
                    logical(destination)
                );
                format!("not finished; check the log of {destination}-consumer")
            }
        };
        output::line(format_args!("{destination}: {verdict}"))?;
    }
    Ok(wakes && jobs.iter().all(has_succeeded))
}

/// Sends wake-ups, the SQS messages that start an on-demand relay, and returns whether one has reached the relay. The test jobs
/// would succeed even with broken wake-ups, since the relay also runs on a schedule and then sends them.
async fn try_wake_up(stack: &Stack) -> Result<bool, Error> {
    eprintln!("Waiting up to {} minutes for a wake-up to reach the relay", PATIENCE.as_secs() / 60);
    let (wake, began) = (json!({ "action": "wake_smoke" }), Instant::now());
    let before = stack.invoke_operator(&wake).await?;
    while began.elapsed() < PATIENCE {
        tokio::time::sleep(POLL).await;
        if stack.invoke_operator(&wake).await?["received"] != before["received"] {
            output::line(format_args!("wake-up: ok"))?;
            return Ok(true);
        }
    }
    output::line(format_args!(
        "wake-up: not received; check the operator and relay logs, and the relay's SQS trigger"
    ))?;
    Ok(false)
}

async fn wait_for(stack: &Stack, job_ids: &Value) -> Result<Vec<Value>, Error> {
    let (began, mut told) = (Instant::now(), HashSet::new());
    loop {
        let mut seen = stack.invoke_operator(&json!({ "action": "inspect", "job_ids": job_ids })).await?;
        let jobs: Vec<Value> = serde_json::from_value(seen["jobs"].take())?;
        if jobs.iter().all(has_succeeded) || began.elapsed() >= PATIENCE {
            return Ok(jobs);
        }
        // Print each problem that holds up a test job, but keep waiting, since a deploy may just have fixed
        // it. Ignore an error in reading the problems, since the caller may lack the permission to read.
        for problem in problems(stack).await.unwrap_or_default() {
            let (kind, destination) = (&problem["kind"], &problem["destination"]);
            let is_awaited =
                jobs.iter().any(|seen| seen["job"]["destination"] == *destination && !has_succeeded(seen));
            if is_awaited
                && OBSTACLES.iter().any(|each| kind == each)
                && told.insert((kind.clone(), destination.clone()))
            {
                eprintln!("{}", table::problem(&problem));
            }
        }
        tokio::time::sleep(POLL).await;
    }
}

async fn problems(stack: &Stack) -> Result<Vec<Value>, Error> {
    let text = checked(stack.get("/v1/pipeline", &[]).await?).await?.text().await?;
    Ok(serde_json::from_value(serde_json::from_str::<Value>(&text)?["problems"].take())?)
}

fn has_succeeded(seen: &Value) -> bool {
    seen["job"]["status"] == "SUCCEEDED"
}
