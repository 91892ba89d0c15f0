//! Long outages: work resumes afterwards without help, and jobs that only wait are never given up.

use std::time::Duration;

use serde_json::{Value, json};
use system_tests::functions::{Consumers, Functions, STEP};
use system_tests::mapping::Mapping;
use system_tests::sandbox::Invoked;
use system_tests::servers::Servers;
use system_tests::subject::{CONSUMER, DESTINATION};
use system_tests::world::{FUNCTION_TIMEOUT, Stack, World};
use system_tests::{Result, invariants};

use crate::Scenario;
use crate::report::Finding;
use crate::scene;

/// As in the deployed queues: the attempts of a job, plus more than two.
const RECEIVES_MAX: u32 = 6;
/// Deliveries of a message that only waits, many more than a real one gets before its job is due.
const DELIVERIES: u32 = 4;

pub fn all(servers: &Servers) -> Vec<(&'static str, Scenario<'_>)> {
    vec![
        ("database away until SQS gives up", Box::pin(away_for_long(servers)) as Scenario),
        ("no connection left", Box::pin(no_connection(servers))),
        ("early and held are no dead letters", Box::pin(waiting(servers))),
        ("redrive while a dead letter is looked at", Box::pin(redrive_meets_dead_letter(servers))),
        ("purged job enqueued again", Box::pin(purged(servers))),
    ]
}

/// A world whose jobs have been sent to the queue.
async fn sent(servers: &Servers, behaviours: &[&str]) -> Result<World> {
    scene::sent(servers.world_with("outage", Stack::Pipeline, RECEIVES_MAX).await?, behaviours).await
}

async fn rest(functions: Functions<'_>, world: &World, finding: &mut Finding, succeeded: i64) -> Result<()> {
    scene::rest(functions, world, finding).await?;
    let done = world.count("select count(*) from jobs where status = 'SUCCEEDED'").await?;
    finding.expect("succeeded", done, succeeded);
    Ok(())
}

/// Every delivery fails until the messages are in the dead-letter queue. Then the database returns.
async fn away_for_long(servers: &Servers) -> Result<Finding> {
    let world = sent(servers, &["succeed", "succeed", "succeed"]).await?;
    let mut finding = Finding::default();
    let proxy = world.network().await;
    proxy.go_down();
    let environment = world.environment(DESTINATION).through(&proxy);
    let mut functions = Functions::new(&world, Consumers::Subject);
    let mut sandbox = world.start(CONSUMER, &environment).await?;
    for _ in 0..=RECEIVES_MAX {
        functions.mapping(DESTINATION).drain(&mut sandbox).await?;
        functions.mapping(DESTINATION).time_passes().await;
    }
    let dead_letters = i64::try_from(world.dead_letters(DESTINATION).depth().await?)?;
    finding.expect("dead_letters", dead_letters, 3);
    finding.expect(
        "attempts_while_away",
        world.count("select sum(attempt_count)::bigint from jobs").await?,
        0,
    );
    proxy.come_up();
    rest(functions, &world, &mut finding, 3).await?;
    world.end().await?;
    Ok(finding)
}

/// The server accepts no more connections: the batch fails as a whole and costs no attempt.
async fn no_connection(servers: &Servers) -> Result<Finding> {
    let world = sent(servers, &["succeed", "succeed"]).await?;
    let mut finding = Finding::default();
    let database: String = sqlx::query_scalar("select current_database()").fetch_one(&world.db).await?;
    // We connect as a superuser, to whom a database's connection limit does not apply. The functions do not.
    let limited = format!(r#"alter database "{database}" connection limit 0"#);
    sqlx::raw_sql(sqlx::AssertSqlSafe(limited)).execute(&world.db).await?;
    let environment = world.environment(DESTINATION);
    let mut functions = Functions::new(&world, Consumers::Subject);
    let mut sandbox = world.start(CONSUMER, &environment).await?;
    let refused = functions.mapping(DESTINATION).drain(&mut sandbox).await?;
    if !matches!(refused, Some(Invoked::Failed(_))) {
        finding.violate(format!("the batch did not fail as a whole: {refused:?}"));
    }
    let tried = world.count("select sum(attempt_count)::bigint from jobs").await?;
    finding.expect("attempts_while_refused", tried, 0);

    let unlimited = format!(r#"alter database "{database}" connection limit -1"#);
    sqlx::raw_sql(sqlx::AssertSqlSafe(unlimited)).execute(&world.db).await?;
    functions.mapping(DESTINATION).time_passes().await;
    let again = functions.mapping(DESTINATION).drain(&mut sandbox).await?;
    if again.is_some() {
        finding.violate(format!("the next invocation did not recover: {again:?}"));
    }
    let attempts = world.count("select sum(attempt_count)::bigint from jobs").await?;
    finding.expect("attempts", attempts, 2);
    rest(functions, &world, &mut finding, 2).await?;
    drop(sandbox);
    world.end().await?;
    Ok(finding)
}

/// A held job's message stays hidden, and a job that is not due waits in the outbox. Neither uses up deliveries.
async fn waiting(servers: &Servers) -> Result<Finding> {
    let world = sent(servers, &["succeed", "succeed"]).await?;
    let mut finding = Finding::default();
    sqlx::query(
        "update outbox set status = 'RETRY', attempt_count = 1, next_attempt_at = now() + interval '1 hour' \
          where job_id = (select min(job_id) from job)",
    )
    .execute(&world.db)
    .await?;
    sqlx::query(
        "update outbox set status = 'CLAIMED', attempt_count = 1, claimed_by = gen_random_uuid(), \
                        lease_until = now() + interval '1 hour' \
          where job_id = (select max(job_id) from job)",
    )
    .execute(&world.db)
    .await?;
    let mut functions = Functions::new(&world, Consumers::Subject);
    for _ in 0..DELIVERIES {
        functions.consume().await?;
        // Nothing becomes visible before its job is due, because the visibility timeout lasts until then.
    }
    finding.expect("deliveries", i64::try_from(functions.counts().deliveries)?, 2);
    finding.expect("messages", i64::try_from(world.queue(DESTINATION).depth().await?)?, 1);
    finding.expect("in_outbox", world.count("select count(*) from outbox where sent_at is null").await?, 1);
    finding.expect("dead_letters", i64::try_from(world.dead_letters(DESTINATION).depth().await?)?, 0);
    functions.time_passes(Duration::from_hours(1)).await?;
    rest(functions, &world, &mut finding, 2).await?;
    world.end().await?;
    Ok(finding)
}

/// An operator redrives a job while the dead-letter function handles its old message.
async fn redrive_meets_dead_letter(servers: &Servers) -> Result<Finding> {
    let world = sent(servers, &["refuse"]).await?;
    let mut finding = Finding::default();
    let mut functions = Functions::new(&world, Consumers::Subject);
    let copy = functions.mapping(DESTINATION).receive().await?.ok_or("no message")?;
    let body = copy.into_messages().remove(0).body.ok_or("no body")?;
    functions.mapping(DESTINATION).time_passes().await;
    functions.consume().await?;
    finding.expect("dead", world.count("select count(*) from jobs where status = 'DEAD'").await?, 1);
    world.dead_letters(DESTINATION).send(&[body]).await?;

    // Frozen before its first statement, with the message received.
    let environment = world.environment_for("dead-letter", DESTINATION);
    let environment = environment.with_fault("dead_letter::decide.before:stop:1");
    let mut frozen = world.start("dead-letter", &environment).await?;
    let mut mapping = Mapping::new(world.dead_letters(DESTINATION).clone(), FUNCTION_TIMEOUT);
    let batch = mapping.receive().await?.ok_or("no dead letter")?;
    let answer = frozen.begin(mapping.event(&batch), FUNCTION_TIMEOUT);
    frozen.frozen().await?;
    sqlx::query("update job set payload = jsonb_set(payload, '{behave}', '\"succeed\"')")
        .execute(&world.db)
        .await?;
    let id: String = sqlx::query_scalar("select job_id from job").fetch_one(&world.db).await?;
    let request =
        json!({ "action": "redrive", "job_ids": [id], "who": "test", "why": "the handler is fixed" });
    functions.invoke("operator", request).await?;
    frozen.thaw();
    let answered = tokio::time::timeout(FUNCTION_TIMEOUT, answer).await??;
    mapping.settle(&batch, &answered.map_or_else(Invoked::Failed, Invoked::Answered)).await?;

    finding.expect("pending", world.count("select count(*) from jobs where status = 'PENDING'").await?, 1);
    let attempts = world.count("select attempt_count::bigint from jobs").await?;
    finding.expect("attempts_of_the_redriven_job", attempts, 0);
    finding.expect("old_copies_left", i64::try_from(world.dead_letters(DESTINATION).depth().await?)?, 0);
    rest(functions, &world, &mut finding, 1).await?;
    world.end().await?;
    Ok(finding)
}

/// The janitor has deleted the jobs and their events. The same work is enqueued again, and the existing
/// results show that it is done. Uses market data, because the test jobs have no natural keys.
async fn purged(servers: &Servers) -> Result<Finding> {
    let world = servers.market("outage").await?;
    let mut market = system_tests::market::Market::open(&world)?;
    market.next_day()?;
    let mut finding = Finding::default();
    let mut functions = Functions::new(&world, Consumers::Product);
    functions.invoke("collector", market.request()).await?;
    functions.settle().await?;
    let effects = "select (select count(*) from price_trigger) + (select count(*) from explanation) \
                        + (select count(*) from news_finding) + (select count(*) from collection_window)";
    let before = world.count(effects).await?;
    let done = world.count("select count(*) from job").await?;
    let age = "update job_success set finished_at = finished_at - interval '1 year'; \
               update job_death set finished_at = finished_at - interval '1 year'";
    sqlx::raw_sql(age).execute(&world.db).await?;
    let purged = purge(&world).await?;
    finding.expect("purged", purged["jobs"].as_i64().unwrap_or(-1), done);

    functions.invoke("collector", market.request()).await?;
    finding.expect("born_again", world.count("select count(*) from job").await?, 0);
    functions.time_passes(STEP).await?;
    functions.settle().await?;
    finding.expect("effects", world.count(effects).await?, before);
    finding.violate_all(invariants::broken(&world.db).await?);
    world.end().await?;
    Ok(finding)
}

/// Only the janitor gets the queues' retention as settings.
async fn purge(world: &World) -> Result<Value> {
    let environment = world
        .environment("news")
        .with("QUEUE_RETENTION_SECONDS", "345600")
        .with("DEAD_LETTER_RETENTION_SECONDS", "1209600");
    match world.start("janitor", &environment).await?.invoke(json!({}), FUNCTION_TIMEOUT).await {
        Invoked::Answered(removed) => Ok(removed),
        other => Err(format!("janitor: {other:?}").into()),
    }
}
