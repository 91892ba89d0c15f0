//! A worker is killed at each fault point that only workers pass, and in the middle of a long job.

use std::collections::BTreeSet;
use std::time::Duration;

use system_tests::environment::Environment;
use system_tests::functions::{Consumers, Functions};
use system_tests::sandbox::is_137;
use system_tests::servers::Servers;
use system_tests::workers::{Call, Credit, Hanger, Workers};
use system_tests::world::World;
use system_tests::{Result, announcements};
use tokio::time::{Instant, sleep, timeout};

use crate::points::Passed;
use crate::report::Finding;
use crate::{Extent, Scenario};

const OWN_POINTS: [&str; 8] = [
    "exchange::",
    "finish::complete_unlocked",
    "heartbeat::",
    "leases::",
    "rescans::",
    "start::",
    "sqs::receive_message",
    "sqs::delete_message_batch",
];
const OBSTRUCTED_POINTS: [&str; 1] = ["recorder::"];
const SENDING_POINTS: [&str; 5] =
    ["worker::announce", "lease::", "outbox::", "sqs::get_queue_attributes", "sqs::send_message_batch"];
const PATIENCE: Duration = Duration::from_mins(1);

#[derive(Clone, Copy, PartialEq, Eq)]
enum Source {
    Outbox,
    /// The outbox, with a backlog, a job that fails and one that is locked.
    Obstructed,
    Sqs,
    /// No jobs, but integration events.
    Events,
}

pub fn all<'a>(servers: &'a Servers, extent: Extent, passed: &Passed) -> Vec<(&'static str, Scenario<'a>)> {
    vec![
        ("points: worker", Box::pin(strike_all(servers, Source::Outbox, extent, passed.clone()))),
        ("points: worker beside a stack", Box::pin(strike_all(servers, Source::Sqs, extent, passed.clone()))),
        (
            "points: worker behind a lock",
            Box::pin(strike_all(servers, Source::Obstructed, extent, passed.clone())),
        ),
        ("points: worker that sends", Box::pin(strike_all(servers, Source::Events, extent, passed.clone()))),
        ("worker: killed in a long job", Box::pin(long_job(servers, Source::Outbox))),
        ("worker beside a stack: killed in a long job", Box::pin(long_job(servers, Source::Sqs))),
        ("worker: with a login from a secret", Box::pin(from_secret(servers))),
    ]
}

impl Source {
    fn workers(self, world: &World, lease: Duration) -> Result<Workers<'_>> {
        let workers = Workers::new(world, lease);
        if self == Self::Sqs { workers.beside_stack() } else { Ok(workers) }
    }

    async fn add(self, workers: &Workers<'_>, call: Duration) -> Result<()> {
        match self {
            Self::Obstructed => return obstruct(workers).await,
            Self::Events => return announcements::publish(workers.world, 9).await,
            Self::Outbox | Self::Sqs => {}
        }
        workers.add([Credit {}.into(), Call { milliseconds: call.as_millis().try_into()? }.into()]).await?;
        if self == Self::Sqs {
            Functions::new(workers.world, Consumers::Subject).relay().await?;
        }
        Ok(())
    }
}

/// The lock lasts until the other credits have overtaken the locked one.
async fn obstruct(workers: &Workers<'_>) -> Result<()> {
    workers.add((0..20).map(|_| Credit {}.into()).chain([Hanger {}.into()])).await?;
    let mut writer = workers.world.db.begin().await?;
    let lock =
        "select job_id from outbox where status = 'PENDING' and job_type = 'credit' limit 1 for update";
    let job_id: String = sqlx::query_scalar(lock).fetch_one(&mut *writer).await?;
    tokio::spawn(async move {
        let is_waiting = || {
            sqlx::query_scalar(
                "select exists (select from outbox where job_type = 'credit' and job_id <> $1)",
            )
            .bind(&job_id)
        };
        while is_waiting().fetch_one(&mut *writer).await.unwrap_or(false) {
            sleep(Duration::from_millis(100)).await;
        }
    });
    Ok(())
}

async fn strike_all(servers: &Servers, source: Source, extent: Extent, passed: Passed) -> Result<Finding> {
    let (mut world, lease) = (servers.world("points").await?, Duration::from_secs(1));
    if source == Source::Events {
        servers.add_event_queue(&mut world).await?;
    }
    let (workers, notes) = (source.workers(&world, lease)?, world.folder.join("passages.txt"));
    let finish = async |adjust: &dyn Fn(Environment) -> Environment| -> Result<()> {
        let mut worker = workers.start(0, adjust).await?;
        workers.until_left(0, PATIENCE).await?;
        announcements::until_sent(&world, PATIENCE).await?;
        worker.handle().terminate();
        Ok(timeout(PATIENCE, worker.ended()).await.map(drop)?)
    };
    source.add(&workers, lease).await?;
    finish(&|environment| environment.noting(&notes)).await?;
    let points: &[&str] = match source {
        Source::Obstructed => &OBSTRUCTED_POINTS,
        Source::Events => &SENDING_POINTS,
        Source::Outbox | Source::Sqs => &OWN_POINTS,
    };
    let is_own = |passage: &&str| points.iter().any(|point| passage.starts_with(point));
    let passages: BTreeSet<String> =
        std::fs::read_to_string(&notes)?.lines().filter(is_own).map(str::to_owned).collect();

    let (mut finding, mut blows) = (Finding::default(), 0);
    for passage in passages.iter().filter(|passage| extent.points > 0 || passage.contains(".after")) {
        source.add(&workers, lease).await?;
        let mut victim =
            workers.start(0, |environment| environment.with_fault(&format!("{passage}:kill:1"))).await?;
        if !timeout(PATIENCE, victim.ended()).await.is_ok_and(|status| status.is_some_and(is_137)) {
            finding.violate(format!("kill at {passage}: the fault did not happen"));
        }
        finish(&|same| same).await.map_err(|error| format!("kill at {passage}: {error}"))?;
        blows += 1;
    }
    finding.note("blows", blows);
    finding.expect("not_applied_once", workers.wrongly_credited().await?, 0);
    if source == Source::Events {
        for (name, count) in announcements::verdict(&world).await? {
            finding.expect(name, count, 0);
        }
    }
    passed.borrow_mut().struck.extend(passages);
    world.end().await?;
    Ok(finding)
}

/// How soon the other takes over is a figure. The waits of a stack, which this rules out, are longer than the patience.
async fn long_job(servers: &Servers, source: Source) -> Result<Finding> {
    let (world, lease) = (servers.world("long").await?, Duration::from_secs(3));
    let workers = source.workers(&world, lease)?;
    let until_called_by = async |number| {
        while workers.calls(number).is_empty() {
            sleep(Duration::from_millis(20)).await;
        }
    };
    source.add(&workers, Duration::from_hours(1)).await?;
    let mut first = workers.start(0, |same| same).await?;
    timeout(PATIENCE, until_called_by(0)).await?;
    let second = workers.start(1, |same| same).await?;
    sleep(4 * lease).await;
    let mut finding = Finding::default();
    finding.expect(
        "calls_in_four_leases",
        [0, 1].iter().flat_map(|number| workers.calls(*number).into_values()).sum::<i64>(),
        1,
    );

    first.kill().await;
    let killed = Instant::now();
    timeout(8 * lease, until_called_by(1)).await.map_err(|_| "nobody took the job over")?;

    finding.note("lease_ms", i64::try_from(lease.as_millis())?);
    finding.note("takeover_ms", i64::try_from(killed.elapsed().as_millis())?);
    drop(second);
    world.end().await?;
    Ok(finding)
}

/// Its sessions are ended in between, so it has to log in again.
async fn from_secret(servers: &Servers) -> Result<Finding> {
    let world = servers.world("secret").await?;
    let workers = Workers::new(&world, Duration::from_secs(3));
    let (secret, options) = (std::env::var("DATABASE_SECRET")?, world.db.connect_options());
    let name = options.get_database().ok_or("the database has no name")?;
    let login = |environment: Environment| {
        environment.with("DATABASE_URL", "").with("DATABASE_SECRET_ARN", secret).with("DATABASE_NAME", name)
    };
    let worker = workers.start(0, login).await?;
    let end_sessions = "select count(pg_terminate_backend(pid)) from pg_stat_activity
                         where datname = current_database() and application_name like 'tailcar%'";
    let mut finding = Finding::default();
    for _ in 0..2 {
        workers.add((0..20).map(|_| Credit {}.into())).await?;
        workers.until_left(0, PATIENCE).await?;
        finding.expect("had_sessions", world.count(end_sessions).await?.min(1), 1);
    }
    finding.expect("not_applied_once", workers.wrongly_credited().await?, 0);
    drop(worker);
    world.end().await?;
    Ok(finding)
}
