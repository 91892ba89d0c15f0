//! The workers' site goes on with what must cost a good job nothing, or no more than the manual says.
//!
//! First their server goes silent, and away for longer than a lease, beside jobs that hang and jobs with one attempt. Then
//! a job kills each worker that takes it. Beside both, a third fleet meets [`stalls`].

use std::time::Duration;

use fastrand::Rng;
use system_tests::Result;
use system_tests::invariants::UNMATCHED_DEATHS;
use system_tests::sandbox::Sandbox;
use system_tests::servers::Servers;
use system_tests::workers::{Call, Credit, Hanger, Killer, Payout, Workers};
use system_tests::world::World;
use tailcar::JobRequest;
use tokio::time::{Instant, sleep};

use crate::journal::Journal;
use crate::stalls;

pub const WORKERS: usize = 3;
/// Half of it has to be enough to notice a silent connection.
const LEASE: Duration = Duration::from_secs(20);
const SHORT_LEASE: Duration = Duration::from_secs(3);
const PATIENCE: Duration = Duration::from_mins(5);

#[derive(Clone, Copy, Debug)]
enum Fault {
    Failover,
    Outage,
}

/// Each must be zero.
pub type Counts = Vec<(&'static str, i64)>;

pub async fn run(servers: &Servers, journal: &Journal, seed: u64) -> Result<Counts> {
    let (cut_off, killed) = (servers.world("outages").await?, servers.world("killed").await?);
    let stalled = servers.world("stalls").await?;
    let counts = tokio::try_join!(
        cut_off_workers(&cut_off, journal, seed),
        kill_workers(&killed, seed),
        stalls::run(&stalled, journal, seed)
    )?;
    let counts = <[Counts; 3]>::from(counts).concat();
    if counts.iter().all(|(_, count)| *count == 0) {
        tokio::try_join!(cut_off.end(), killed.end(), stalled.end())?;
    }
    Ok(counts)
}

async fn cut_off_workers(world: &World, journal: &Journal, seed: u64) -> Result<Counts> {
    let (mut workers, network, mut random) =
        (Workers::new(world, LEASE), world.network().await, Rng::with_seed(seed));
    workers.environment = workers.environment.through(&network);
    let (mut processes, mut restarts) = (start(&workers).await?, 0);
    for fault in [Fault::Failover, Fault::Outage].repeat(2) {
        let any = |_| match random.u8(..20) {
            0 => JobRequest::from(Hanger {}),
            1..5 => Payout { milliseconds: random.u64(..2_000) }.into(),
            5..10 => Call { milliseconds: random.u64(..500) }.into(),
            _ => Credit {}.into(),
        };
        workers.add((0..500).map(any)).await?;
        restarts += supervise(&workers, &mut processes, random.i64(200..400)).await?;
        journal.note(format_args!("workers"), format_args!("{fault:?}"));
        match fault {
            Fault::Failover => network.swallow(),
            Fault::Outage => {
                network.go_down();
                sleep(LEASE.mul_f64(1.2 + random.f64() / 2.0)).await;
                network.come_up();
            }
        }
        restarts += supervise(&workers, &mut processes, 0).await?;
    }
    let calls: Vec<_> = (0..WORKERS).flat_map(|number| workers.calls(number)).collect();
    let called: Vec<_> = calls.iter().map(|(job_id, _)| job_id.as_str()).collect();
    let recorded =
        sqlx::query_scalar("select count(*) from jobs where job_id = any($1) and status = 'SUCCEEDED'");
    let recorded: i64 = recorded.bind(called).fetch_one(&world.db).await?;
    Ok(vec![
        ("ended_by_an_outage", restarts),
        ("calls_repeated_or_dead_in_outages", calls.iter().map(|(_, times)| times).sum::<i64>() - recorded),
        // A payout dies unmade if the response to its claim is lost.
        (
            "dead_of_outages",
            world.count("select count(dead_reason) from jobs where job_type <> 'payout'").await?,
        ),
        ("not_applied_once_in_outages", workers.wrongly_credited().await?),
    ])
}

async fn kill_workers(world: &World, seed: u64) -> Result<Counts> {
    let (workers, mut random) = (Workers::new(world, SHORT_LEASE), Rng::with_seed(seed));
    workers.add([Killer {}.into()]).await?;
    let good = (0..100).flat_map(|_| [Call { milliseconds: random.u64(..8_000) }.into(), Credit {}.into()]);
    workers.add(good.collect::<Vec<_>>()).await?;
    let mut processes = start(&workers).await?;
    supervise(&workers, &mut processes, 0).await?;
    // Its error is replaced just after its death.
    sleep(SHORT_LEASE).await;
    let victims = "select count(*) from jobs where job_type <> 'killer' and (status <> 'SUCCEEDED' or attempt_count > 3)";
    let misjudged = "select count(*) from jobs where (job_type = 'killer') <> (last_error ~ '^it kills its process' is true)";
    Ok(vec![
        ("lost_three_attempts_to_a_neighbour", world.count(victims).await?),
        ("wrongly_blamed_or_spared", world.count(misjudged).await?),
        ("deaths_without_one_failure_job", world.count(UNMATCHED_DEATHS).await?),
        ("not_applied_once_in_crashes", workers.wrongly_credited().await?),
    ])
}

pub async fn start(workers: &Workers<'_>) -> Result<Vec<Sandbox>> {
    futures::future::try_join_all((0..WORKERS).map(|number| workers.start(number, |same| same))).await
}

/// Restarts each worker that ends, until at most `left` jobs are unfinished. Returns how often.
pub async fn supervise(workers: &Workers<'_>, processes: &mut [Sandbox], left: i64) -> Result<i64> {
    let (began, mut restarts) = (Instant::now(), 0);
    while workers.world.count("select count(*) from jobs where finished_at is null").await? > left {
        if began.elapsed() > PATIENCE {
            return Err(workers.stuck().await?.into());
        }
        for (number, process) in processes.iter_mut().enumerate().filter(|(_, process)| !process.lives()) {
            *process = workers.start(number, |same| same).await?;
            restarts += 1;
        }
        sleep(Duration::from_millis(100)).await;
    }
    Ok(restarts)
}
