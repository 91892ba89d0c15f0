//! Settling, on which every verdict rests, waits for slow work and reports work that is stuck.

use system_tests::functions::{Consumers, Functions, STILL_STEPS_MAX};
use system_tests::servers::Servers;
use system_tests::world::World;
use system_tests::{Result, subject};
use tailcar::{JobRequest, enqueue_all};

use crate::report::Finding;
use crate::{Scenario, scene};

pub fn all(servers: &Servers) -> Vec<(&'static str, Scenario<'_>)> {
    vec![
        ("settling: a long group is waited for", Box::pin(long_group(servers)) as Scenario),
        ("settling: a stranded group is reported", Box::pin(stranded_group(servers))),
    ]
}

async fn long_group(servers: &Servers) -> Result<Finding> {
    // Its limit admits two in each step.
    let jobs = 2 * i64::from(STILL_STEPS_MAX + 5);
    let (world, mut finding) = (with_group(servers, jobs).await?, Finding::default());

    scene::rest(Functions::new(&world, Consumers::Subject), &world, &mut finding).await?;

    scene::outcomes(&world, &mut finding, jobs, 0).await?;
    world.end().await?;
    Ok(finding)
}

async fn stranded_group(servers: &Servers) -> Result<Finding> {
    let (world, mut finding) = (with_group(servers, 3).await?, Finding::default());
    let strand = "alter table outbox disable trigger job_lines_up; delete from tailcar_turn";
    sqlx::raw_sql(strand).execute(&world.db).await?;

    let settled = Functions::new(&world, Consumers::Subject).settle().await;

    let report = settled.err().ok_or("it has settled")?.to_string();
    if report.matches("parked, group 'acme', turn missing").count() != 3 {
        finding.violate(format!("the three jobs are not in the report: {report}"));
    }
    world.end().await?;
    Ok(finding)
}

async fn with_group(servers: &Servers, jobs: i64) -> Result<World> {
    let mut world = servers.world("settling").await?;
    servers.add_limit(&mut world).await?;
    let jobs = (0..jobs).map(|number| JobRequest::from(subject::job("job", number, "quick")).group("acme"));
    enqueue_all(&mut *world.db.acquire().await?, jobs).await?;
    Ok(world)
}
