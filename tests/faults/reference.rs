//! The reference scenarios: three naive designs that lose messages, and this product with the same faults.
//!
//! Each fault is injected N times. That the naive designs lose messages shows that the faults work.

use aws_sdk_sqs::types::Message;
use futures::{StreamExt, TryStreamExt, stream};
use serde_json::{Value, json};
use system_tests::functions::{Consumers, Functions};
use system_tests::mapping::Batch;
use system_tests::sandbox::is_137;
use system_tests::servers::Servers;
use system_tests::world::{FUNCTION_TIMEOUT, World};
use system_tests::{Result, invariants, subject};

use crate::report::Finding;
use crate::{Extent, Scenario};

const SIDE_BY_SIDE: usize = 4;

/// In the order of the table.
pub fn all(servers: &Servers, extent: Extent) -> Vec<(&'static str, Scenario<'_>)> {
    let n = extent.n;
    vec![
        ("baseline: commit, then send", Box::pin(commit_then_send(servers, n)) as Scenario),
        ("baseline: send, then commit", Box::pin(send_then_commit(servers, n))),
        ("baseline: send inside, then roll back", Box::pin(send_inside(servers, n))),
        ("die between the job and its event", Box::pin(die_before_commit(servers, n))),
        ("die after COMMIT, relay later", Box::pin(die_after_commit(servers, n))),
        ("every body sent again after completion", Box::pin(repeat_after_completion(servers, n))),
        ("every message twice at the same moment", Box::pin(twice_at_once(servers, n))),
    ]
}

/// Runs the test program N times, each time with another name, and counts the exits with code 137.
async fn strike(world: &World, n: u32, role: &[&str], fault: Option<&str>) -> Result<i64> {
    let environment = world.environment(subject::DESTINATION);
    let environment = fault.map_or(environment.clone(), |fault| environment.with_fault(fault));
    let runs = (0..n).map(|number| {
        let environment = &environment;
        async move {
            let name = format!("job-{number}");
            let mut arguments = vec![role[0], name.as_str()];
            arguments.extend(&role[1..]);
            world.run_subject(&arguments, environment).await
        }
    });
    let ends: Vec<_> = stream::iter(runs).buffer_unordered(SIDE_BY_SIDE).try_collect().await?;
    Ok(i64::try_from(ends.into_iter().filter(|status| is_137(*status)).count())?)
}

async fn jobs_events_sent(world: &World, finding: &mut Finding, expected: [i64; 3]) -> Result<()> {
    finding.expect("jobs", world.count("select count(*) from job").await?, expected[0]);
    finding.expect("events", world.count("select count(*) from outbox").await?, expected[1]);
    finding.expect("sent", i64::try_from(world.queue(subject::DESTINATION).depth().await?)?, expected[2]);
    Ok(())
}

async fn commit_then_send(servers: &Servers, n: u32) -> Result<Finding> {
    let (world, n) = (servers.world("reference").await?, i64::from(n));
    let mut finding = Finding::default();
    let deaths =
        strike(&world, u32::try_from(n)?, &["commit-then-send"], Some("subject::send.before:kill:1")).await?;
    finding.expect("deaths", deaths, n);
    jobs_events_sent(&world, &mut finding, [n, 0, 0]).await?;
    let missing = world
        .count(
            "select count(*) from job where not exists (select from outbox where outbox.job_id = job.job_id)",
        )
        .await?;
    finding.expect("missing_publish_intents", missing, n);
    world.end().await?;
    Ok(finding)
}

async fn send_then_commit(servers: &Servers, n: u32) -> Result<Finding> {
    let world = servers.world("reference").await?;
    let mut finding = Finding::default();
    let deaths = strike(&world, n, &["send-then-commit"], Some("subject::send.after:kill:1")).await?;
    finding.expect("deaths", deaths, n);
    messages_without_job(world, n, finding).await
}

async fn send_inside(servers: &Servers, n: u32) -> Result<Finding> {
    let world = servers.world("reference").await?;
    strike(&world, n, &["send-inside"], None).await?;
    messages_without_job(world, n, Finding::default()).await
}

async fn messages_without_job(world: World, n: u32, mut finding: Finding) -> Result<Finding> {
    jobs_events_sent(&world, &mut finding, [0, 0, i64::from(n)]).await?;
    let mut without = 0;
    loop {
        let received = world.queue(subject::DESTINATION).receive().await?;
        if received.is_empty() {
            break;
        }
        for message in received {
            let body: Value = serde_json::from_str(message.body().unwrap_or_default())?;
            let known: bool = sqlx::query_scalar("select exists (select from job where job_id = $1)")
                .bind(body["job_id"].as_str())
                .fetch_one(&world.db)
                .await?;
            without += i64::from(!known);
        }
    }
    finding.expect("messages_without_job", without, n);
    world.end().await?;
    Ok(finding)
}

/// One statement writes the job and its event, so nothing else can happen between them.
async fn die_before_commit(servers: &Servers, n: u32) -> Result<Finding> {
    let world = servers.world("reference").await?;
    let mut finding = Finding::default();
    let deaths = strike(&world, n, &["enqueue", "succeed", "1"], Some("enqueue::one.after:kill:1")).await?;
    finding.expect("deaths", deaths, n);
    jobs_events_sent(&world, &mut finding, [0, 0, 0]).await?;
    finding.expect("partial_commits", partial_commits(&world).await?, 0);
    world.end().await?;
    Ok(finding)
}

async fn partial_commits(world: &World) -> Result<i64> {
    world.count(invariants::NOT_IN_ONE_STATE).await
}

async fn die_after_commit(servers: &Servers, n: u32) -> Result<Finding> {
    let (world, n) = (servers.world("reference").await?, i64::from(n));
    let mut finding = Finding::default();
    let role = ["enqueue", "succeed", "1"];
    finding.expect(
        "deaths",
        strike(&world, u32::try_from(n)?, &role, Some("subject::commit.after:kill:1")).await?,
        n,
    );
    jobs_events_sent(&world, &mut finding, [n, n, 0]).await?;
    finding.expect("partial_commits", partial_commits(&world).await?, 0);

    let mut functions = Functions::new(&world, Consumers::Subject);
    let report = functions.relay().await?;
    let lane = &report["destinations"][subject::DESTINATION];
    finding.expect("batches", lane["batches"].as_i64().unwrap_or(-1), (n + 9) / 10);
    finding.note("empty_reads", lane["empty_reads"].as_i64().unwrap_or(-1));
    if lane["empty_reads"].as_i64().is_none_or(|looks| looks < 1) {
        finding.violate("the relay did not look for more events");
    }
    let published = world.count("select count(*) from outbox where sent_at is not null").await?;
    finding.expect("published", published, n);
    let sent = i64::try_from(world.queue(subject::DESTINATION).depth().await?)?;
    finding.expect("missing_messages", n - sent, 0);
    functions.settle().await?;
    finding.violate_all(invariants::broken_with_subject(&world.db).await?);
    world.end().await?;
    Ok(finding)
}

/// A world with N jobs whose messages are in the queue. Also returns the message bodies.
async fn sent_jobs(servers: &Servers, n: u32) -> Result<(World, Vec<String>)> {
    let world = servers.world("reference").await?;
    let jobs: Vec<_> = (0..i64::from(n)).map(|number| subject::job("job", number, "succeed")).collect();
    subject::commit(&world.db, &jobs).await?;
    Functions::new(&world, Consumers::Subject).relay().await?;
    let bodies = sqlx::query_scalar(
        "select tailcar_message(1, job_type, job_id, redrive_generation) from outbox order by sequence",
    )
    .fetch_all(&world.db)
    .await?;
    Ok((world, bodies))
}

async fn ran_and_had_effect(world: &World, finding: &mut Finding, n: u32) -> Result<()> {
    finding.expect("handler_runs", world.count("select count(*) from subject_run").await?, n);
    finding.expect(
        "succeeded",
        world.count("select count(*) from jobs where status = 'SUCCEEDED'").await?,
        n,
    );
    let effects = world.count("select count(*) from subject_effect").await?;
    finding.expect("effects", effects, n);
    let distinct = world.count("select count(distinct job_id) from subject_effect").await?;
    finding.expect("duplicate_business_effects", effects - distinct, 0);
    finding.violate_all(invariants::broken_with_subject(&world.db).await?);
    Ok(())
}

async fn repeat_after_completion(servers: &Servers, n: u32) -> Result<Finding> {
    let (world, bodies) = sent_jobs(servers, n).await?;
    let mut finding = Finding::default();
    let mut functions = Functions::new(&world, Consumers::Subject);
    functions.consume().await?;
    let first = functions.counts();
    world.queue(subject::DESTINATION).send(&bodies).await?;
    functions.consume().await?;
    let both = functions.counts();
    let runs = world.count("select count(*) from subject_run").await?;
    finding.expect("deliveries", i64::try_from(both.deliveries)?, 2 * n);
    let skips = i64::try_from(both.deletes - first.deletes)? - (runs - i64::from(n));
    finding.expect("duplicate_terminal_skips", skips, n);
    finding.expect("message_deletes", i64::try_from(both.deletes)?, 2 * n);
    ran_and_had_effect(&world, &mut finding, n).await?;
    world.end().await?;
    Ok(finding)
}

/// Two sandboxes get copies of the same ten messages at the same time, in opposite order.
async fn twice_at_once(servers: &Servers, n: u32) -> Result<Finding> {
    let (world, bodies) = sent_jobs(servers, n).await?;
    let mut finding = Finding::default();
    world.queue(subject::DESTINATION).send(&bodies).await?;
    let environment = world.environment(subject::DESTINATION);
    let mut one = world.start(subject::CONSUMER, &environment).await?;
    let mut other = world.start(subject::CONSUMER, &environment).await?;
    let mut mapping = world.mapping(subject::DESTINATION);
    // Starts both first, so that neither has a head start.
    let nothing = json!({ "Records": [] });
    futures::join!(one.invoke(nothing.clone(), FUNCTION_TIMEOUT), other.invoke(nothing, FUNCTION_TIMEOUT));

    let mut batches = Vec::new();
    while let Some(batch) = mapping.receive().await? {
        batches.push(batch);
    }
    let (firsts, seconds) = pair_up(batches);
    for (first, second) in firsts.iter().zip(&seconds) {
        let (a, b) = (mapping.event(first), mapping.event(second));
        let (a, b) = futures::join!(one.invoke(a, FUNCTION_TIMEOUT), other.invoke(b, FUNCTION_TIMEOUT));
        mapping.settle(first, &a).await?;
        mapping.settle(second, &b).await?;
    }
    let mut functions = Functions::new(&world, Consumers::Subject);
    functions.mappings.insert(subject::DESTINATION, mapping);
    functions.settle().await?;
    finding.note("deliveries", i64::try_from(functions.counts().deliveries)?);
    ran_and_had_effect(&world, &mut finding, n).await?;
    world.end().await?;
    Ok(finding)
}

/// Sorts all messages into pairs with the same body, ten pairs per batch. The second batch is reversed.
fn pair_up(batches: Vec<Batch>) -> (Vec<Batch>, Vec<Batch>) {
    let mut messages: Vec<_> = batches.into_iter().flat_map(Batch::into_messages).collect();
    messages.sort_by(|one, other| one.body().cmp(&other.body()));
    let (mut firsts, mut seconds) = (Vec::new(), Vec::new());
    for (position, message) in messages.into_iter().enumerate() {
        if position % 2 == 0 { firsts.push(message) } else { seconds.push(message) }
    }
    let forwards = |ten: &[Message]| Batch::of(ten.to_vec());
    let backwards = |ten: &[Message]| Batch::of(ten.iter().rev().cloned().collect());
    (firsts.chunks(10).map(forwards).collect(), seconds.chunks(10).map(backwards).collect())
}
