//! Sends unexpected events to the real process of every function. It must return a clear response or error;
//! it must never panic or exit, nor return an id that was not in the request.

use std::collections::BTreeSet;

use serde_json::{Value, json};
use system_tests::Result;
use system_tests::functions::{Consumers, Functions};
use system_tests::market::Market;
use system_tests::sandbox::{Invoked, Sandbox};
use system_tests::servers::{RECEIVES_MAX, Servers};
use system_tests::subject::{self, CONSUMER, DESTINATION};
use system_tests::world::{Stack, World, timeout_of};

use crate::Scenario;
use crate::report::Finding;

/// Functions that receive batches, with their destination.
const OF_QUEUES: [(&str, &str); 4] = [
    ("news-consumer", "news"),
    ("price-consumer", "price"),
    ("explain-consumer", "explain"),
    ("dead-letter", DESTINATION),
];
/// Functions that ignore their input.
const OF_SCHEDULES: [&str; 2] = ["relay", "reconciler"];
/// Functions that are invoked with a request. They respond or explain what is wrong with it.
const OF_REQUESTS: [&str; 3] = ["collector", "operator", "migrator"];

pub fn all(servers: &Servers) -> Vec<(&'static str, Scenario<'_>)> {
    vec![
        ("odd events to every function", Box::pin(odd_events(servers, Stack::Market)) as Scenario),
        ("odd events to every function of a pipeline", Box::pin(odd_events(servers, Stack::Pipeline))),
        ("odd records beside a good one", Box::pin(odd_records(servers))),
    ]
}

/// Events that come neither from a queue nor from a request.
fn events() -> Vec<Value> {
    vec![
        json!({}),
        json!(null),
        json!("a string"),
        json!(7),
        json!([]),
        json!([{}]),
        json!({ "Records": null }),
        json!({ "Records": "none" }),
        json!({ "Records": {} }),
        json!({ "Records": [null] }),
        json!({ "Records": [{ "Sns": { "Message": "{}" }, "EventSource": "aws:sns" }] }),
        json!({ "version": "0", "id": "1", "detail-type": "Scheduled Event", "source": "aws.events", "detail": {} }),
        json!({ "version": "0", "detail-type": null, "detail": [] }),
    ]
}

/// Each record is wrong in its own way. All but the last have an id.
fn records() -> Vec<Value> {
    vec![
        json!({ "messageId": "null-body", "body": null }),
        json!({ "messageId": "no-body" }),
        json!({ "messageId": "object-body", "body": { "job_id": "a" } }),
        json!({ "messageId": "number-body", "body": 7 }),
        json!({ "messageId": "empty-body", "body": "", "receiptHandle": "r" }),
        json!({ "messageId": "text-body", "body": "\u{0}\u{fffd}{", "receiptHandle": 9 }),
        json!({ "messageId": "list-body", "body": "[]", "attributes": [] }),
        json!({ "messageId": "attributes", "body": "{}", "attributes": { "ApproximateReceiveCount": {} } }),
        json!({ "messageId": "more", "body": "{}", "attributes": "x", "messageAttributes": 7, "eventSourceARN": [] }),
        json!({ "body": "{}", "receiptHandle": "r" }),
    ]
}

async fn odd_events(servers: &Servers, stack: Stack) -> Result<Finding> {
    let world = servers.world_with("odd", stack, RECEIVES_MAX).await?;
    Market::open(&world)?;
    let mut finding = Finding::default();
    let mut asked = 0;
    let functions = OF_QUEUES.into_iter().chain(OF_SCHEDULES.map(|name| (name, DESTINATION)));
    let functions = functions.chain(OF_REQUESTS.map(|name| (name, DESTINATION)));
    let is_deployed = |(component, destination): &(&str, &str)| {
        stack == Stack::Market || (*component != "collector" && *destination == DESTINATION)
    };
    for (component, destination) in functions.filter(is_deployed) {
        let mut sandbox = world.start(component, &world.environment_for(component, destination)).await?;
        for event in events() {
            asked += 1;
            let invoked = sandbox.invoke(event.clone(), timeout_of(component)).await;
            if OF_SCHEDULES.contains(&component) && !matches!(invoked, Invoked::Answered(_)) {
                finding.violate(format!("{component} did not respond to {event}: {invoked:?}"));
            }
            finding.violate_all(unclear(component, &event, &invoked));
        }
        lives_on(component, &mut sandbox, &mut finding).await;
    }
    finding.note("events", asked);
    finding.expect("jobs", world.count("select count(*) from job").await?, 0);
    world.end().await?;
    Ok(finding)
}

/// What is wrong with the result of an invocation, whatever the event was.
fn unclear(component: &str, event: &Value, invoked: &Invoked) -> Vec<String> {
    let mut wrong = Vec::new();
    match invoked {
        Invoked::Answered(answer) => {
            let known = ids(&event["Records"], "messageId");
            if !ids(&answer["batchItemFailures"], "itemIdentifier").is_subset(&known) {
                wrong.push(format!("{component} returned an unknown id: {answer} for {event}"));
            }
        }
        Invoked::Failed(error) => {
            let said = error["errorMessage"].as_str().unwrap_or_default();
            if said.is_empty() || error.to_string().contains("panic") {
                wrong.push(format!("{component} returned an unclear error: {error} for {event}"));
            }
        }
        other => wrong.push(format!("{component} exited: {other:?} for {event}")),
    }
    wrong
}

/// The ids in a list. An id that is not a string counts as unknown.
fn ids(list: &Value, field: &str) -> BTreeSet<String> {
    let entries = list.as_array().into_iter().flatten();
    entries.map(|entry| entry[field].as_str().unwrap_or_default().to_owned()).collect()
}

/// Checks that the process still handles a valid event.
async fn lives_on(component: &str, sandbox: &mut Sandbox, finding: &mut Finding) {
    let event = match component {
        "operator" => json!({ "action": "list" }),
        _ if OF_QUEUES.iter().any(|(name, _)| *name == component) => json!({ "Records": [] }),
        _ => json!({}),
    };
    let invoked = sandbox.invoke(event, timeout_of(component)).await;
    let expected = component == "operator" || matches!(invoked, Invoked::Answered(_));
    if !expected || !sandbox.lives() {
        finding.violate(format!("{component} failed afterwards: {invoked:?}"));
    }
}

/// One real message with nine invalid records: the message is handled and the others are kept. A record
/// without an id fails the whole batch, but costs the message no attempt.
async fn odd_records(servers: &Servers) -> Result<Finding> {
    let world = servers.world("odd").await?;
    let mut finding = Finding::default();
    for component in [CONSUMER, "dead-letter"] {
        nameless(&world, component, &mut finding).await?;
    }
    subject::commit(&world.db, &[subject::job("job", 0, "succeed")]).await?;
    let mut functions = Functions::new(&world, Consumers::Subject);
    functions.relay().await?;
    let mut sandbox = world.start(CONSUMER, &world.environment(DESTINATION)).await?;
    let batch = functions.mapping(DESTINATION).receive().await?.ok_or("no message")?;
    let good = functions.mapping(DESTINATION).event(&batch)["Records"][0].clone();
    let all: Vec<Value> = std::iter::once(good.clone()).chain(records()).collect();

    let failed = sandbox.invoke(json!({ "Records": all }), timeout_of(CONSUMER)).await;
    if !matches!(failed, Invoked::Failed(_)) {
        finding.violate(format!("the batch succeeded despite a record without an id: {failed:?}"));
    }
    finding.expect("attempts", world.count("select attempt_count::bigint from jobs").await?, 0);

    let named = &all[..all.len() - 1];
    let event = json!({ "Records": named });
    let answered = sandbox.invoke(event.clone(), timeout_of(CONSUMER)).await;
    finding.violate_all(unclear(CONSUMER, &event, &answered));
    let Invoked::Answered(answer) = &answered else { return Ok(finding) };
    let mut kept = ids(&json!(named), "messageId");
    kept.remove(good["messageId"].as_str().unwrap_or_default());
    if ids(&answer["batchItemFailures"], "itemIdentifier") != kept {
        finding.violate(format!("kept other messages than the invalid ones: {answer}"));
    }
    finding.expect(
        "succeeded",
        world.count("select count(*) from jobs where status = 'SUCCEEDED'").await?,
        1,
    );
    world.end().await?;
    Ok(finding)
}

/// Only invalid records, with and without the one that has no id.
async fn nameless(world: &World, component: &str, finding: &mut Finding) -> Result<()> {
    let mut sandbox = world.start(component, &world.environment_for(component, DESTINATION)).await?;
    for count in [records().len(), records().len() - 1] {
        let event = json!({ "Records": records()[..count] });
        let invoked = sandbox.invoke(event.clone(), timeout_of(component)).await;
        finding.violate_all(unclear(component, &event, &invoked));
        let all_named = count < records().len();
        if matches!(invoked, Invoked::Answered(_)) != all_named && component == CONSUMER {
            finding.violate(format!("{component} returned {invoked:?} for {event}"));
        }
    }
    Ok(())
}
