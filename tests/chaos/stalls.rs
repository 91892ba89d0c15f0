//! Workers whose database is slow rather than down. No connection breaks, so no job may lose an attempt.

use std::time::Duration;

use fastrand::Rng;
use sqlx::{AssertSqlSafe, PgPool};
use system_tests::Result;
use system_tests::workers::{Call, Credit, Payout, Workers};
use system_tests::world::World;
use tailcar::JobRequest;
use tokio::time::sleep;

use crate::journal::Journal;
use crate::ordeal::{Counts, WORKERS, start, supervise};

const LEASE: Duration = Duration::from_secs(8);
/// Of a pool of ten, five transactions and three statements can stall, and beyond the pool a renewal.
const STALLED_MAX: usize = 9 * WORKERS;
const STALLED: &str = "select count(*) from pg_stat_activity
                        where datname = current_database() and (wait_event_type = 'Lock' or wait_event = 'SyncRep')";

#[derive(Clone, Copy, Debug)]
enum Stall {
    /// A synchronous standby is away. That stalls no other site, since their commits wait for nothing.
    Commits,
    Table(&'static str),
    /// A writer cancels half of the jobs, stays open, and rolls back.
    Writer,
}

pub async fn run(world: &World, journal: &Journal, seed: u64) -> Result<Counts> {
    world.keep_commits().await?;
    let (workers, mut random) = (Workers::new(world, LEASE), Rng::with_seed(seed));
    let (mut processes, mut restarts, mut most_stalled) = (start(&workers).await?, 0, 0);
    let mut stalls =
        [Stall::Commits, Stall::Commits, Stall::Table("job"), Stall::Table("outbox"), Stall::Writer];
    random.shuffle(&mut stalls);
    for stall in stalls {
        workers.add((0..300).map(|_| any_job(&mut random))).await?;
        restarts += supervise(&workers, &mut processes, random.i64(100..250)).await?;
        journal.note(format_args!("workers"), format_args!("{stall:?}"));
        most_stalled = most_stalled.max(stall.last(world, LEASE.mul_f64(1.5 + random.f64())).await?);
    }
    restarts += supervise(&workers, &mut processes, 0).await?;
    let calls: i64 = (0..WORKERS).flat_map(|number| workers.calls(number).into_values()).sum();
    let harmed = "select count(*) from jobs where (status, attempt_count) <> ('SUCCEEDED', 1)";
    Ok(vec![
        ("ended_by_a_stall", restarts),
        ("harmed_by_stalls", world.count(harmed).await?),
        (
            "calls_repeated_in_stalls",
            calls - world.count("select count(*) from job where job_type <> 'credit'").await?,
        ),
        ("not_applied_once_in_stalls", workers.wrongly_credited().await?),
        ("connections_beyond_their_bound", (most_stalled - i64::try_from(STALLED_MAX)?).max(0)),
    ])
}

fn any_job(random: &mut Rng) -> JobRequest {
    match random.u8(..50) {
        0 => Payout { milliseconds: 25_000 }.into(),
        1..10 => Payout { milliseconds: random.u64(..2_000) }.into(),
        10..25 => Call { milliseconds: random.u64(..500) }.into(),
        _ => Credit {}.into(),
    }
}

impl Stall {
    /// Returns how many connections were waiting at the end of the stall.
    async fn last(self, world: &World, time: Duration) -> Result<i64> {
        let stalled = async {
            sleep(time).await;
            world.count(STALLED).await
        };
        let lock = match self {
            Self::Commits => {
                wait_for_standby(&world.db, "away").await?;
                let stalled = stalled.await;
                return wait_for_standby(&world.db, "").await.and(stalled);
            }
            Self::Table(table) => format!("lock {table}"),
            Self::Writer => "select tailcar_cancel_job(job_id) from jobs where finished_at is null and hashtext(job_id) > 0".to_owned(),
        };
        let holder = world.db.begin_with(AssertSqlSafe(format!("begin; {lock}"))).await?;
        let stalled = stalled.await;
        holder.rollback().await?;
        stalled
    }
}

async fn wait_for_standby(db: &PgPool, name: &str) -> Result<()> {
    sqlx::raw_sql(AssertSqlSafe(format!("alter system set synchronous_standby_names = '{name}'")))
        .execute(db)
        .await?;
    sqlx::query("select pg_reload_conf()").execute(db).await?;
    Ok(())
}
