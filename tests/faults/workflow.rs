//! Starts a workflow for each request although something dies on the way of each.

use serde_json::{Value, json};
use system_tests::functions::{Consumers, Functions};
use system_tests::servers::Servers;
use system_tests::subject::{self, DESTINATION};
use system_tests::world::{FUNCTION_TIMEOUT, World};
use system_tests::{Result, invariants};

use crate::report::Finding;
use crate::{Extent, Scenario};

/// Before the start, after it, before the job is marked as done, and between its COMMIT and its message.
const DEATHS: [(&str, &str); 4] = [
    ("starter", "temporal::start_workflow.before:kill:1"),
    ("starter", "temporal::start_workflow.after:kill:1"),
    ("starter", "commit::send.before:kill:1"),
    ("relay", "sqs::send_message_batch.before:kill:1"),
];

pub fn all(servers: &Servers, extent: Extent) -> Vec<(&'static str, Scenario<'_>)> {
    vec![("workflow: die between commit, start and mark", Box::pin(die_on_the_way(servers, extent.n)))]
}

async fn die_on_the_way(servers: &Servers, n: u32) -> Result<Finding> {
    let world = servers.world("workflow").await?;
    let mut functions = Functions::new(&world, Consumers::Starter);
    let mut deaths = 0;
    for (number, (component, fault)) in (0..n).zip(DEATHS.into_iter().cycle()) {
        subject::commit(&world.db, &[subject::job("request", number.into(), "succeed")]).await?;
        let mut doomed = world.start(component, &world.environment(DESTINATION).with_fault(fault)).await?;
        let ended = if component == "relay" {
            Some(doomed.invoke(json!({}), FUNCTION_TIMEOUT).await)
        } else {
            functions.relay().await?;
            functions.mapping(DESTINATION).drain(&mut doomed).await?
        };
        deaths += i64::from(ended.is_some_and(|ended| ended.was_killed()));
        if component == "relay" {
            functions.settle().await?; // its lane is free only after a while
        }
    }
    functions.settle().await?;
    let mut finding = Finding::default();
    finding.expect("deaths", deaths, n);
    finding.expect("runs", runs(&world, n.into()).await?, n);
    finding.expect("effects", world.count("select count(distinct job_id) from subject_effect").await?, n);
    finding.violate_all(invariants::broken_with_subject(&world.db).await?);
    drop(functions);
    world.end().await?;
    Ok(finding)
}

/// The runs of this world in Temporal, which counts a new one a moment later.
async fn runs(world: &World, expected: i64) -> Result<i64> {
    let address = std::env::var("TEMPORAL_HTTP_ADDRESS")?;
    let url =
        format!("{address}/api/v1/namespaces/default/workflow-count?query=TaskQueue='{}'", world.bucket());
    let client = tailcar::lambda::http::client().build()?;
    for _ in 0..100 {
        let answer: Value = serde_json::from_slice(&client.get(&url).send().await?.bytes().await?)?;
        let count = answer["count"].as_str().unwrap_or_default().parse().unwrap_or(0);
        if count >= expected {
            return Ok(count);
        }
        tokio::time::sleep(std::time::Duration::from_millis(100)).await;
    }
    Err(format!("Temporal has not listed {expected} runs").into())
}
