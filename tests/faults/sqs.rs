//! The relay with an SQS that throttles, fails, forgets messages or loses responses.

use serde_json::json;
use system_tests::functions::{Consumers, Functions, STEP};
use system_tests::sandbox::Invoked;
use system_tests::servers::Servers;
use system_tests::sqs_proxy::{SqsFault, SqsProxy};
use system_tests::subject::{self, DESTINATION};
use system_tests::world::{FUNCTION_TIMEOUT, World};
use system_tests::{Result, invariants};

use crate::Scenario;
use crate::report::Finding;

/// Enough for two calls, so that one of them can succeed.
const JOBS: i64 = 20;

pub fn all(servers: &Servers) -> Vec<(&'static str, Scenario<'_>)> {
    vec![
        ("SQS throttles", Box::pin(with_fault(servers, SqsFault::Throttle, Affected::Call)) as Scenario),
        (
            "SQS answers with a server's error",
            Box::pin(with_fault(servers, SqsFault::ServerError, Affected::Call)),
        ),
        ("SQS loses its answers", Box::pin(with_fault(servers, SqsFault::LoseAnswer, Affected::Call))),
        (
            "SQS fails every second entry",
            Box::pin(with_fault(servers, SqsFault::PartialFailure, Affected::Entries)),
        ),
        (
            "SQS forgets every second entry",
            Box::pin(with_fault(servers, SqsFault::Forget, Affected::Entries)),
        ),
    ]
}

/// What a fault affects: the whole call, or every second entry.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Affected {
    Call,
    Entries,
}

/// Runs the relay with a fault, then without. Nothing may be lost, and events count only their own failures.
async fn with_fault(servers: &Servers, fault: SqsFault, affected: Affected) -> Result<Finding> {
    let world = servers.world("sqs").await?;
    let jobs: Vec<_> = (0..JOBS).map(|number| subject::job("job", number, "succeed")).collect();
    subject::commit(&world.db, &jobs).await?;
    let mut finding = Finding::default();
    relay_with(&world, fault, &mut finding).await?;

    let burnt = world.count("select count(*) from outbox where send_failures > 0").await?;
    let new = world.count("select count(*) from outbox where sent_at is null").await?;
    let backs_off = world.count("select count(*) from lane where failure_count > 0").await?;
    if affected == Affected::Call {
        finding.expect("events_that_count_it", burnt, 0);
        finding.expect("not_marked", new, JOBS);
        finding.expect("lanes_backing_off", backs_off, 1);
    } else {
        finding.expect("events_that_count_it", burnt, JOBS / 2);
        finding.expect("not_marked", new, JOBS / 2);
        finding.expect("lanes_backing_off", backs_off, 0);
    }
    rest(&world, &mut finding).await?;
    world.end().await?;
    Ok(finding)
}

/// Runs the relay once with a fault. It must respond.
async fn relay_with(world: &World, fault: SqsFault, finding: &mut Finding) -> Result<()> {
    let proxy = SqsProxy::start(&std::env::var("AWS_ENDPOINT_URL")?).await?;
    proxy.set(fault);
    let environment = world.environment(DESTINATION).with("AWS_ENDPOINT_URL_SQS", proxy.url());
    let mut relay = world.start("relay", &environment).await?;
    let ended = relay.invoke(json!({}), FUNCTION_TIMEOUT).await;
    if !matches!(ended, Invoked::Answered(_)) {
        finding.violate(format!("the relay did not respond: {ended:?}"));
    }
    if proxy.disturbed() == 0 {
        finding.violate("no call was affected");
    }
    Ok(())
}

/// Without a fault everything arrives.
async fn rest(world: &World, finding: &mut Finding) -> Result<()> {
    let mut functions = Functions::new(world, Consumers::Subject);
    functions.time_passes(STEP).await?;
    functions.settle().await?;
    let succeeded = world.count("select count(*) from jobs where status = 'SUCCEEDED'").await?;
    finding.expect("succeeded", succeeded, JOBS);
    finding.violate_all(invariants::broken_with_subject(&world.db).await?);
    Ok(())
}
