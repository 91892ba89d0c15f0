//! When a job is given up: only because of its attempts or its event, never because of its messages.

use serde_json::json;
use system_tests::functions::{Consumers, Functions, STEP};
use system_tests::servers::Servers;
use system_tests::subject::{self, ATTEMPTS_MAX, DESTINATION};
use system_tests::world::{Stack, World};
use system_tests::{Result, invariants};

use crate::Scenario;
use crate::report::Finding;
use crate::scene::{committed, rest};

/// As in the template.
const RECEIVES_MAX: u32 = 20;
/// Deliveries while the function was throttled: those that remain beside the attempts and two waits.
const THROTTLED: u32 = RECEIVES_MAX - ATTEMPTS_MAX.cast_unsigned() - 2 - 1;
/// After this many deliveries, SQS moves an unreadable message to the dead-letter queue.
const RECEIVES_FEW: u32 = 4;

pub fn all(servers: &Servers) -> Vec<(&'static str, Scenario<'_>)> {
    vec![
        ("event refused for ever", Box::pin(refused(servers)) as Scenario),
        ("throttled, held, early and failing is no dead letter", Box::pin(throttled(servers))),
        ("message that cannot be read", Box::pin(unreadable(servers))),
        ("old message after a redrive", Box::pin(old_message(servers))),
    ]
}

async fn world_of(servers: &Servers, receives_max: u32, behaviours: &[&str]) -> Result<World> {
    committed(servers.world_with("verdict", Stack::Pipeline, receives_max).await?, behaviours).await
}

/// SQS never accepts this body. Its job must not wait for a message that cannot be sent; the other jobs
/// finish.
async fn refused(servers: &Servers) -> Result<Finding> {
    let world = world_of(servers, RECEIVES_MAX, &["succeed", "succeed", "succeed"]).await?;
    let mut finding = Finding::default();
    // SQS refuses this character, and a message contains its job's type.
    sqlx::query(r"update outbox set job_type = job_type || U&'\FFFF' where sequence = (select min(sequence) from outbox)")
    .execute(&world.db)
    .await?;
    let mut functions = Functions::new(&world, Consumers::Subject);
    functions.relay().await?;
    finding.expect(
        "events_dead",
        world.count("select count(*) from jobs where message_status = 'DEAD'").await?,
        1,
    );
    let dead = "select count(*) from jobs where status = 'DEAD' and dead_reason = 'UNSENDABLE'";
    finding.expect("jobs_unsendable", world.count(dead).await?, 1);
    functions.consume().await?;
    finding.expect(
        "succeeded",
        world.count("select count(*) from jobs where status = 'SUCCEEDED'").await?,
        2,
    );
    let waiting = "select count(*) from jobs where finished_at is null";
    finding.expect("waiting", world.count(waiting).await?, 0);
    rest(functions, &world, &mut finding).await?;
    world.end().await?;
    Ok(finding)
}

/// One message goes through everything that uses up deliveries: throttling, a held row, a job that is not
/// due, and failing attempts. The attempts must run out before the deliveries do.
async fn throttled(servers: &Servers) -> Result<Finding> {
    let world = world_of(servers, RECEIVES_MAX, &["fail"]).await?;
    let mut finding = Finding::default();
    let mut functions = Functions::new(&world, Consumers::Subject);
    functions.relay().await?;
    for _ in 0..THROTTLED {
        // The mapping has received the message but has no sandbox for it.
        functions.mapping(DESTINATION).receive().await?;
        functions.mapping(DESTINATION).time_passes().await;
    }
    for claimed in [
        "update outbox set status = 'CLAIMED', attempt_count = 1, claimed_by = gen_random_uuid(), \
                        lease_until = now() + interval '1 hour'",
        "update outbox set status = 'RETRY', claimed_by = null, lease_until = null, \
                        next_attempt_at = now() + interval '1 minute'",
    ] {
        sqlx::query(claimed).execute(&world.db).await?;
        functions.consume().await?;
        functions.mapping(DESTINATION).time_passes().await;
    }
    sqlx::query("update outbox set attempt_count = 0, next_attempt_at = now()").execute(&world.db).await?;
    for _ in 0..ATTEMPTS_MAX {
        functions.consume().await?;
        finding.expect("dead_letters", i64::try_from(world.dead_letters(DESTINATION).depth().await?)?, 0);
        functions.time_passes(STEP).await?;
    }
    let spent = "select count(*) from jobs where status = 'DEAD' and dead_reason = 'ATTEMPTS_EXHAUSTED'";
    finding.expect("died_of_its_attempts", world.count(spent).await?, 1);
    finding.note("deliveries", i64::try_from(functions.counts().deliveries)?);
    rest(functions, &world, &mut finding).await?;
    world.end().await?;
    Ok(finding)
}

/// It reaches the dead-letter queue, stays there, and is recorded once.
async fn unreadable(servers: &Servers) -> Result<Finding> {
    let world = world_of(servers, RECEIVES_FEW, &["succeed"]).await?;
    let mut finding = Finding::default();
    let unknown = subject::job_id("nobody", 0);
    let bodies = [
        "no message".to_owned(),
        json!({ "version": 99 }).to_string(),
        tailcar::job::Message::new("subject", unknown, 0).to_body(),
        tailcar::job::Message::new("subject", subject::job_id("job", 0), 7).to_body(),
    ];
    let count = i64::try_from(bodies.len())?;
    world.queue(DESTINATION).send(&bodies).await?;
    let mut functions = Functions::new(&world, Consumers::Subject);
    functions.relay().await?;
    for _ in 0..=RECEIVES_FEW {
        functions.consume().await?;
        functions.mapping(DESTINATION).time_passes().await;
    }
    finding.expect(
        "succeeded",
        world.count("select count(*) from jobs where status = 'SUCCEEDED'").await?,
        1,
    );
    finding.expect("in_the_queue", i64::try_from(world.queue(DESTINATION).depth().await?)?, 0);
    for _ in 0..3 {
        functions.handle_dead_letters().await?;
        functions.time_passes(STEP).await?;
    }
    finding.expect("quarantined", world.count("select count(*) from quarantined_message").await?, count);
    finding.expect("dead_letters", i64::try_from(world.dead_letters(DESTINATION).depth().await?)?, count);
    finding.violate_all(invariants::broken_with_subject(&world.db).await?);
    world.end().await?;
    Ok(finding)
}

/// A copy of the first message arrives after a redrive. It is deleted, and only the new message runs the
/// handler.
async fn old_message(servers: &Servers) -> Result<Finding> {
    let world = world_of(servers, RECEIVES_MAX, &["refuse"]).await?;
    let mut finding = Finding::default();
    let mut functions = Functions::new(&world, Consumers::Subject);
    functions.relay().await?;
    functions.consume().await?;
    let old = tailcar::job::Message::new("subject", subject::job_id("job", 0), 0).to_body();
    sqlx::query("update job set payload = jsonb_set(payload, '{behave}', '\"succeed\"')")
        .execute(&world.db)
        .await?;
    let request = json!({
        "action": "redrive", "job_ids": [subject::job_id("job", 0).as_str()],
        "who": "test", "why": "the handler is fixed",
    });
    functions.invoke("operator", request).await?;
    world.queue(DESTINATION).send(&[old]).await?;
    functions.consume().await?;
    finding.expect("runs_for_the_old_one", world.count("select count(*) from subject_run").await? - 1, 0);
    finding.expect("old_messages_left", i64::try_from(world.queue(DESTINATION).depth().await?)?, 0);
    finding.expect("pending", world.count("select count(*) from jobs where status = 'PENDING'").await?, 1);
    rest(functions, &world, &mut finding).await?;
    finding.expect(
        "succeeded",
        world.count("select count(*) from jobs where status = 'SUCCEEDED'").await?,
        1,
    );
    world.end().await?;
    Ok(finding)
}
