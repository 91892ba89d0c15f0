//! Two processes that hold the same claim, and a relay that dies right before it sends.

use serde_json::json;
use system_tests::functions::{Consumers, Functions};
use system_tests::mapping::Batch;
use system_tests::sandbox::{Invoked, Sandbox};
use system_tests::servers::Servers;
use system_tests::subject::{self, CONSUMER, DESTINATION};
use system_tests::world::{FUNCTION_TIMEOUT, World};
use system_tests::{Result, invariants};
use testkit::runtime_api::Answer;
use tokio::sync::oneshot::Receiver;

use crate::Scenario;
use crate::report::Finding;

pub fn all(servers: &Servers) -> Vec<(&'static str, Scenario<'_>)> {
    vec![
        ("two sandboxes believe to hold one claim", Box::pin(two_holders(servers)) as Scenario),
        ("relay dies before it sends", Box::pin(dies_before_send(servers))),
    ]
}

/// A consumer that is frozen right before it completes its job.
struct Frozen {
    sandbox: Sandbox,
    batch: Batch,
    answer: Receiver<Answer>,
}

impl Frozen {
    async fn new(world: &World, functions: &mut Functions<'_>) -> Result<Self> {
        let environment = world.environment(DESTINATION).with_fault("commit::send.before:stop:1");
        let mut sandbox = world.start(CONSUMER, &environment).await?;
        let mapping = functions.mapping(DESTINATION);
        let batch = mapping.receive().await?.ok_or("no message")?;
        let answer = sandbox.begin(mapping.event(&batch), FUNCTION_TIMEOUT);
        sandbox.frozen().await?;
        Ok(Self { sandbox, batch, answer })
    }

    /// Thaws it and handles its response.
    async fn thaw(self, functions: &mut Functions<'_>) -> Result<()> {
        self.sandbox.thaw();
        let answered = tokio::time::timeout(FUNCTION_TIMEOUT, self.answer).await??;
        let invoked = answered.map_or_else(Invoked::Failed, Invoked::Answered);
        functions.mapping(DESTINATION).settle(&self.batch, &invoked).await
    }
}

/// The lease of the first consumer ends while it is frozen; a second one claims the job and freezes too. The
/// first must change nothing, delete no message and leave no effect. The second finishes.
async fn two_holders(servers: &Servers) -> Result<Finding> {
    let world = servers.world("rival").await?;
    subject::commit(&world.db, &[subject::job("job", 0, "succeed")]).await?;
    let mut finding = Finding::default();
    let mut functions = Functions::new(&world, Consumers::Subject);
    functions.relay().await?;
    let first = Frozen::new(&world, &mut functions).await?;
    // Ends only the lease: ending the session too would bypass the guards.
    sqlx::query("update outbox set lease_until = now() - interval '1 second'").execute(&world.db).await?;
    functions.mapping(DESTINATION).time_passes().await;
    let second = Frozen::new(&world, &mut functions).await?;

    first.thaw(&mut functions).await?;
    let claimed = "select count(*) from jobs where status = 'CLAIMED' and attempt_count = 2";
    finding.expect("claimed_by_the_second", world.count(claimed).await?, 1);
    finding.expect("effects_of_the_first", world.count("select count(*) from subject_effect").await?, 0);
    finding.expect("messages", i64::try_from(world.queue(DESTINATION).depth().await?)?, 1);

    second.thaw(&mut functions).await?;
    finding.expect(
        "succeeded",
        world.count("select count(*) from jobs where status = 'SUCCEEDED'").await?,
        1,
    );
    finding.expect("effects", world.count("select count(*) from subject_effect").await?, 1);
    functions.settle().await?;
    finding.violate_all(invariants::broken_with_subject(&world.db).await?);
    world.end().await?;
    Ok(finding)
}

/// Nothing was sent, so nothing may be marked. The next relay sends, without help from the reconciler.
async fn dies_before_send(servers: &Servers) -> Result<Finding> {
    let world = servers.world("rival").await?;
    let jobs: Vec<_> = (0..10).map(|number| subject::job("job", number, "succeed")).collect();
    subject::commit(&world.db, &jobs).await?;
    let mut finding = Finding::default();
    let environment = world.environment(DESTINATION).with_fault("sqs::send_message_batch.before:kill:1");
    let mut relay = world.start("relay", &environment).await?;
    let ended = relay.invoke(json!({}), FUNCTION_TIMEOUT).await;
    if !ended.was_killed() {
        finding.violate(format!("it did not die: {ended:?}"));
    }
    let published = world.count("select count(*) from outbox where sent_at is not null").await?;
    finding.expect("published", published, 0);
    world.time_passes(system_tests::functions::STEP).await?;
    let mut functions = Functions::new(&world, Consumers::Subject);
    functions.relay().await?;
    finding.expect("sent", i64::try_from(world.queue(DESTINATION).depth().await?)?, 10);
    functions.settle().await?;
    finding.violate_all(invariants::broken_with_subject(&world.db).await?);
    world.end().await?;
    Ok(finding)
}
