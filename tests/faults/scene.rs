//! The common beginning and end of scenarios with test jobs.

use system_tests::functions::{Consumers, Functions};
use system_tests::world::World;
use system_tests::{Result, invariants, subject};

use crate::report::Finding;

/// Commits a job for each behaviour.
pub async fn committed(world: World, behaviours: &[&str]) -> Result<World> {
    let jobs: Vec<_> =
        (0..).zip(behaviours).map(|(number, behave)| subject::job("job", number, behave)).collect();
    subject::commit(&world.db, &jobs).await?;
    Ok(world)
}

/// The same, with their messages in the queue.
pub async fn sent(world: World, behaviours: &[&str]) -> Result<World> {
    let world = committed(world, behaviours).await?;
    Functions::new(&world, Consumers::Subject).relay().await?;
    Ok(world)
}

/// Lets everything finish and checks the invariants.
pub async fn rest(mut functions: Functions<'_>, world: &World, finding: &mut Finding) -> Result<()> {
    functions.settle().await?;
    finding.violate_all(invariants::broken_with_subject(&world.db).await?);
    Ok(())
}

/// Records how many jobs succeeded and how many are dead.
pub async fn outcomes(world: &World, finding: &mut Finding, succeeded: i64, dead: i64) -> Result<()> {
    finding.expect(
        "succeeded",
        world.count("select count(*) from jobs where status = 'SUCCEEDED'").await?,
        succeeded,
    );
    finding.expect("dead", world.count("select count(*) from jobs where status = 'DEAD'").await?, dead);
    Ok(())
}
