//! Wake-ups as real processes send them, and what a relay passes on of one.

use std::sync::mpsc;

use axum::Router;
use axum::http::{HeaderMap, StatusCode};
use serde_json::json;
use system_tests::Result;
use system_tests::functions::STEP;
use system_tests::servers::Servers;
use system_tests::subject::{self, DESTINATION};
use system_tests::world::{FUNCTION_TIMEOUT, WAKE_URL};
use testkit::http::Server;

use crate::Scenario;
use crate::report::Finding;

pub fn all(servers: &Servers) -> Vec<(&'static str, Scenario<'_>)> {
    vec![
        ("wake-ups: each writer sends one", Box::pin(each_writer_wakes(servers)) as Scenario),
        ("wake-ups: one that fails is only logged", Box::pin(failure_is_only_logged(servers))),
        ("wake-ups: no chain of invocations", Box::pin(relay_passes_no_trace_on(servers))),
    ]
}

/// Each is killed as it calls SQS, which shows that it does, and that a service has not committed by then.
async fn each_writer_wakes(servers: &Servers) -> Result<Finding> {
    let mut world = servers.world("waking").await?;
    servers.add_wake_up_queue(&mut world).await?;
    let environment = |component| {
        world.environment_for(component, DESTINATION).with_fault("sqs::send_wake_up.before:kill:1")
    };
    let mut finding = Finding::default();
    let job = subject::job("old", 0, "succeed");
    subject::commit(&world.db, std::slice::from_ref(&job)).await?;
    let versions =
        "select (select sum(xmin::text::bigint) from outbox)::bigint + count(*) from integration_event";
    let before = world.count(versions).await?;

    // The job of `publish` exists, so only its event can wake.
    for write in ["enqueue new succeed 2", "publish old others", "cancel old", "reschedule old"] {
        let status =
            world.run_subject(&write.split(' ').collect::<Vec<_>>(), &environment("subject")).await?;
        if !system_tests::sandbox::is_137(status) || world.count(versions).await? != before {
            finding.violate(format!("{write}: no wake-up before the commit"));
        }
    }

    let body = tailcar::job::Message::new("subject", job.identity.job_id(), 0).to_body();
    let record =
        json!({ "messageId": "m", "body": body, "eventSourceARN": world.dead_letters(DESTINATION).arn });
    let cancel =
        json!({ "action": "cancel", "job_ids": [job.identity.job_id()], "who": "faults", "why": "test" });
    for (function, event) in
        [("reconciler", json!({})), ("dead-letter", json!({ "Records": [record] })), ("operator", cancel)]
    {
        sqlx::query("update outbox set send_at = null, sent_at = now()").execute(&world.db).await?;
        world.time_passes(STEP).await?;
        let invoked =
            world.start(function, &environment(function)).await?.invoke(event, FUNCTION_TIMEOUT).await;
        if !invoked.was_killed() {
            finding.violate(format!("{function}: no wake-up, but {invoked:?}"));
        }
    }

    subject::miss_stored_ticks(&world.db).await?;
    let invoked = world
        .start("reconciler", &environment("reconciler"))
        .await?
        .invoke(json!({}), FUNCTION_TIMEOUT)
        .await;
    if !invoked.was_killed() {
        finding.violate(format!("the ticks of stored schedules: no wake-up, but {invoked:?}"));
    }
    world.end().await?;
    Ok(finding)
}

async fn failure_is_only_logged(servers: &Servers) -> Result<Finding> {
    let world = servers.world("not-waking").await?;
    let silent = Server::start(Router::new().fallback(std::future::pending::<()>)).await;
    let gone =
        world.environment(DESTINATION).with(WAKE_URL, format!("{}-gone", world.queue(DESTINATION).url));
    for (name, environment) in [
        ("silent", gone.clone().with("AWS_ENDPOINT_URL_SQS", silent.url())),
        ("forbidden", gone.clone().with("AWS_ACCESS_KEY_ID", "unknown")),
        ("no-url", gone.clone().with(WAKE_URL, "arn:aws:sqs:eu-west-1:1:shop_wake")),
        ("gone", gone),
    ] {
        world.run_subject(&["publish", name, "others"], &environment).await?;
    }
    let mut finding = Finding::default();
    finding.expect("messages", world.count("select count(*) from tailcar_messages").await?, 8);
    let warnings = std::fs::read_to_string(world.log("subject"))?.matches(WAKE_URL).count();
    finding.expect("warnings", i64::try_from(warnings)?, 4);
    world.end().await?;
    Ok(finding)
}

async fn relay_passes_no_trace_on(servers: &Servers) -> Result<Finding> {
    let world = servers.world("lineage").await?;
    subject::commit(&world.db, &[subject::job("any", 0, "succeed")]).await?;
    let (call, calls) = mpsc::channel();
    let note = async move |headers: HeaderMap| {
        call.send(headers.contains_key("x-amzn-trace-id"))
            .map_or(StatusCode::GONE, |()| StatusCode::FORBIDDEN)
    };
    let sqs = Server::start(Router::new().fallback(note)).await;
    let standard = world.environment(DESTINATION).with("AWS_ENDPOINT_URL_SQS", sqs.url());
    let on_demand = standard.clone().with(WAKE_URL, sqs.url()).with("RELAY_LINGER_SECONDS", "3");
    let mut finding = Finding::default();
    for (environment, has_trace) in [(standard, true), (on_demand, false)] {
        world.time_passes(STEP).await?;
        world.start("relay", &environment).await?.invoke(json!({}), FUNCTION_TIMEOUT).await;
        let traces: Vec<_> = calls.try_iter().collect();
        if traces.is_empty() || traces.contains(&!has_trace) {
            finding.violate(format!("calls with a trace: {traces:?}, where each should be {has_trace}"));
        }
    }
    world.end().await?;
    Ok(finding)
}
