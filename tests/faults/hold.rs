//! Scenarios that need a special situation, such as a frozen, late or killing process.

use std::time::{Duration, Instant};

use serde_json::json;
use system_tests::functions::{Consumers, Functions, STEP};
use system_tests::market::Market;
use system_tests::sandbox::Sandbox;
use system_tests::servers::Servers;
use system_tests::subject::{self, CONSUMER, DESTINATION};
use system_tests::world::{FUNCTION_TIMEOUT, World, timeout_of};
use system_tests::{Result, invariants};
use tailcar::repair::reconciler::{Pace, Position, requeue};
use tokio::sync::oneshot::Receiver;

use crate::Scenario;
use crate::report::Finding;
use crate::scene::{self, outcomes, rest};

/// How long a frozen sandbox may keep a row locked: the server's limit, plus some time for slow machines.
const HELD_MAX: Duration = Duration::from_secs(45);
/// One simulated day, in runs of the reconciler.
const DAY_STEPS: u32 = 288;
const DAY_STEP: Duration = Duration::from_mins(5);
/// After 5, 15, 35, 75, … minutes, then every six hours: the number of wake-ups per day, plus one.
const WAKE_UPS_A_DAY_MAX: i64 = 10;

/// Those that wait for the server's limit come first, since they only wait.
pub fn all(servers: &Servers) -> Vec<(&'static str, Scenario<'_>)> {
    vec![
        ("frozen with an open transaction", Box::pin(frozen_in_transaction(servers)) as Scenario),
        ("one killer and nine good", Box::pin(one_killer(servers))),
        ("a panic and one that never ends", Box::pin(panic_and_hang(servers))),
        ("relay frozen while the reconciler wakes its job", Box::pin(return_survives(servers))),
        ("collector frozen while a correction commits", Box::pin(correction_survives(servers))),
        ("live last attempt and a duplicate", Box::pin(last_attempt(servers))),
        ("consumers down for a day", Box::pin(requeues_are_bounded(servers))),
    ]
}

async fn sent(servers: &Servers, behaviours: &[&str]) -> Result<World> {
    scene::sent(servers.world("hold").await?, behaviours).await
}

/// Starts a sandbox that freezes at `passage` during its first batch. Its response comes after it is thawed.
async fn frozen_consumer(
    world: &World,
    functions: &mut Functions<'_>,
    passage: &str,
    finish_mode: &str,
) -> Result<(Sandbox, Receiver<testkit::runtime_api::Answer>)> {
    let environment = world
        .environment(DESTINATION)
        .with_fault(&format!("{passage}:stop:1"))
        .with(subject::FINISH_MODE, finish_mode);
    let mut sandbox = world.start(CONSUMER, &environment).await?;
    let mapping = functions.mapping(DESTINATION);
    let batch = mapping.receive().await?.ok_or("no message")?;
    let answer = sandbox.begin(mapping.event(&batch), FUNCTION_TIMEOUT);
    sandbox.frozen().await?;
    Ok((sandbox, answer))
}

/// Only a shared transaction completes its jobs in one message and commits in another, so only that can freeze with their locks.
async fn frozen_in_transaction(servers: &Servers) -> Result<Finding> {
    let world = sent(servers, &["quick", "quick"]).await?;
    let mut finding = Finding::default();
    let mut functions = Functions::new(&world, Consumers::Subject);
    let (sandbox, answer) =
        frozen_consumer(&world, &mut functions, "finish::complete.after", "shared").await?;

    let started = Instant::now();
    let free = "select count(*) from (select from outbox for update skip locked) as free";
    while world.count(free).await? == 0 && started.elapsed() < HELD_MAX {
        tokio::time::sleep(Duration::from_millis(500)).await;
    }
    let held = started.elapsed();
    finding.note("held_seconds", i64::try_from(held.as_secs())?);
    if held >= HELD_MAX {
        finding.violate("the row stayed locked");
    }
    functions.settle().await?;
    let before = world.count("select sum(attempt_count) from jobs").await?;
    sandbox.thaw();
    // Whatever it returns, it must not have changed anything.
    let _ = tokio::time::timeout(FUNCTION_TIMEOUT, answer).await;
    finding.expect("attempts_after_thaw", world.count("select sum(attempt_count) from jobs").await?, before);
    finding.expect("effects", world.count("select count(*) from subject_effect").await?, 2);
    rest(functions, &world, &mut finding).await?;
    world.end().await?;
    Ok(finding)
}

async fn one_killer(servers: &Servers) -> Result<Finding> {
    let mut behaviours = ["succeed"; 10];
    behaviours[4] = "kill";
    let world = sent(servers, &behaviours).await?;
    let mut finding = Finding::default();
    rest(Functions::new(&world, Consumers::Subject), &world, &mut finding).await?;
    outcomes(&world, &mut finding, 9, 1).await?;
    let tried = world.count("select max(attempt_count)::bigint from jobs where status = 'SUCCEEDED'").await?;
    finding.note("attempts_of_good_jobs", tried);
    if tried > 2 {
        finding.violate("a good job lost more than one attempt to the killer");
    }
    world.end().await?;
    Ok(finding)
}

async fn panic_and_hang(servers: &Servers) -> Result<Finding> {
    let mut behaviours = ["succeed"; 10];
    behaviours[2] = "panic";
    behaviours[5] = "hang-always";
    behaviours[7] = "hang";
    let world = sent(servers, &behaviours).await?;
    let mut finding = Finding::default();
    rest(Functions::new(&world, Consumers::Subject), &world, &mut finding).await?;
    outcomes(&world, &mut finding, 8, 2).await?;
    let tried = world.count("select max(attempt_count)::bigint from jobs where status = 'SUCCEEDED'").await?;
    finding.note("attempts_of_mates", tried);
    if tried > 2 {
        finding.violate("a batch mate was tried more than twice");
    }
    world.end().await?;
    Ok(finding)
}

/// The frozen relay has sent the first message. It must not mark the second one as sent.
async fn return_survives(servers: &Servers) -> Result<Finding> {
    let world = servers.world("hold").await?;
    subject::commit(&world.db, &[subject::job("job", 0, "succeed")]).await?;
    let mut finding = Finding::default();
    let environment = world.environment(DESTINATION).with_fault("sqs::send_message_batch.after:stop:1");
    let mut frozen = world.start("relay", &environment).await?;
    let answer = frozen.begin(json!({}), FUNCTION_TIMEOUT);
    frozen.frozen().await?;

    let mut functions = Functions::new(&world, Consumers::Subject);
    functions.time_passes(STEP).await?;
    functions.relay().await?;
    world.queue(DESTINATION).purge().await?;
    functions.time_passes(STEP).await?;
    let requeued = requeue(&world.db, &Pace::default(), &Position::default()).await?.requeued;
    finding.expect("rounds", i64::try_from(requeued.len())?, 1);
    frozen.thaw();
    let _ = tokio::time::timeout(FUNCTION_TIMEOUT, answer).await;

    // Either still to be sent, or sent by the thawed relay itself, but never marked without a message.
    let waiting = world.count("select count(*) from outbox where sent_at is null and send_round = 1").await?;
    let sent = i64::try_from(world.queue(DESTINATION).depth().await?)?;
    finding.expect("returns_that_survive", (waiting + sent).min(1), 1);
    rest(functions, &world, &mut finding).await?;
    outcomes(&world, &mut finding, 1, 0).await?;
    world.end().await?;
    Ok(finding)
}

/// The frozen collector has the source's first values. It must not correct the window back to them.
async fn correction_survives(servers: &Servers) -> Result<Finding> {
    let world = servers.market("hold").await?;
    let mut market = Market::open(&world)?;
    market.next_day()?;
    let mut finding = Finding::default();
    let mut functions = Functions::new(&world, Consumers::Product);
    functions.invoke("collector", market.request()).await?;
    market.correct("115")?;
    let environment = world.environment(DESTINATION).with_fault("s3::put_object.after:stop:1");
    let mut frozen = world.start("collector", &environment).await?;
    let answer = frozen.begin(market.request(), timeout_of("collector"));
    frozen.frozen().await?;

    market.correct("130")?;
    functions.invoke("collector", market.request()).await?;
    frozen.thaw();
    let _ = tokio::time::timeout(timeout_of("collector"), answer).await;

    let close = world.count("select max(close)::bigint from price_bar").await?;
    finding.expect("close", close, 130);
    let generation = world.count("select max(generation)::bigint from collection_window").await?;
    finding.expect("generation", generation, 2);
    functions.settle().await?;
    finding.violate_all(invariants::broken_with_market(&world).await?);
    world.end().await?;
    Ok(finding)
}

/// A duplicate arrives while the last allowed attempt is running. The job must not count as exhausted or
/// finished.
async fn last_attempt(servers: &Servers) -> Result<Finding> {
    let world = sent(servers, &["succeed"]).await?;
    let mut finding = Finding::default();
    sqlx::query("update outbox set attempt_count = max_attempts - 1, status = 'RETRY'")
        .execute(&world.db)
        .await?;
    let mut functions = Functions::new(&world, Consumers::Subject);
    let (frozen, answer) = frozen_consumer(&world, &mut functions, "commit::send.before", "own").await?;
    functions.mapping(DESTINATION).time_passes().await;
    functions.consume().await?;
    finding.expect("claimed", world.count("select count(*) from jobs where status = 'CLAIMED'").await?, 1);
    frozen.thaw();
    let _ = tokio::time::timeout(FUNCTION_TIMEOUT, answer).await;
    outcomes(&world, &mut finding, 1, 0).await?;
    rest(functions, &world, &mut finding).await?;
    world.end().await?;
    Ok(finding)
}

async fn requeues_are_bounded(servers: &Servers) -> Result<Finding> {
    let world = sent(servers, &["succeed", "succeed", "succeed"]).await?;
    let mut finding = Finding::default();
    let mut functions = Functions::new(&world, Consumers::Subject);
    for _ in 0..DAY_STEPS {
        world.time_passes(DAY_STEP).await?;
        if !requeue(&world.db, &Pace::default(), &Position::default()).await?.requeued.is_empty() {
            functions.relay().await?;
        }
    }
    let rounds = world.count("select max(requeue_count)::bigint from tailcar_job_detail").await?;
    finding.note("rounds", rounds);
    if rounds == 0 || rounds > WAKE_UPS_A_DAY_MAX {
        finding.violate(format!("one job was requeued {rounds} times in a day"));
    }
    finding.note("messages", i64::try_from(world.queue(DESTINATION).depth().await?)?);
    rest(functions, &world, &mut finding).await?;
    outcomes(&world, &mut finding, 3, 0).await?;
    world.end().await?;
    Ok(finding)
}
