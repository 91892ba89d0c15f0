//! A service, each of whose transactions makes several calls and writes its own rows.

use std::cell::Cell;
use std::time::Duration;

use anyhow::Result;
use chrono::Utc;
use fastrand::Rng;
use serde_json::json;
use sqlx::{PgConnection, PgPool};
use tailcar::{Cancellation, JobId, JobRequest, Payload, Signalled};

use super::pipeline::{GO, MISNAMED, ORDERED, Plan, Work, any_destination};
use super::{is_conflict, pick};

const GROUPS: [&str; 3] = ["a", "b", "c"];
/// After so many conflicts a transaction is given up. A busy parent can make a cancellation fail any number of times.
const TRIES_MAX: usize = 3;

/// Adds each of its `transactions` to `progress`, whether or not it commits.
pub async fn run(db: &PgPool, mut random: Rng, transactions: usize, progress: &Cell<usize>) {
    for _ in 0..transactions {
        let choices = random.fork();
        for _ in 0..TRIES_MAX {
            match Box::pin(transact(db, choices.clone())).await {
                Err(error) if is_conflict(error.as_ref()) => {}
                Err(error) if is_refusal(&error) => break,
                Err(error) => panic!("{error:#}"),
                Ok(()) => break,
            }
        }
        progress.set(progress.get() + 1);
        tokio::time::sleep(Duration::from_millis(random.u64(..30))).await;
    }
}

/// Whether the error is a documented refusal: the parent no longer waits or is too deep, or the key's job was cancelled.
fn is_refusal(error: &anyhow::Error) -> bool {
    let text = format!("{error:#}");
    ["no part can be added", "nested more than", "was cancelled"].iter().any(|words| text.contains(words))
}

async fn transact(db: &PgPool, mut random: Rng) -> Result<()> {
    let mut tx = db.begin().await?;
    // It changes its own row first, as the manual advises.
    let group = random.choice(GROUPS).unwrap();
    sqlx::query("update account set visits = visits + 1 where name = $1")
        .bind(group)
        .execute(&mut *tx)
        .await?;
    for _ in 0..random.u8(2..5) {
        match random.u8(..16) {
            0..2 => enqueue_in_order(&mut tx, &mut random, group).await?,
            2..7 => enqueue(&mut tx, draw_job(&mut random, 0)).await?,
            7 => enqueue_with_key(&mut tx, &mut random).await?,
            8 | 9 => cancel(&mut tx, &mut random).await?,
            10 => change_parts(&mut tx, &mut random).await?,
            11 => enqueue_misplaced(&mut tx).await?,
            12..15 => signal(&mut tx, &mut random).await?,
            _ => reschedule(&mut tx, &mut random).await?,
        }
        // The snapshot grows old, and the locks are held for a while.
        tokio::time::sleep(Duration::from_millis(random.choice([0, 0, 0, 20]).unwrap())).await;
    }
    Ok(if random.u8(..10) == 0 { tx.rollback().await } else { tx.commit().await }?)
}

fn draw_job(random: &mut Rng, depth: u8) -> JobRequest {
    let mut job = Plan { is_root: depth == 0, ..Plan::draw(random) }.job(any_destination(random));
    if random.u8(..4) > 0 {
        job = job.group(random.choice(GROUPS).unwrap());
    }
    if depth < 2 && random.u8(..3 + 3 * depth) == 0 {
        job = job.parts((0..random.u8(..4)).map(|_| draw_job(random, depth + 1)).collect::<Vec<_>>());
    }
    job
}

async fn enqueue(tx: &mut PgConnection, job: JobRequest) -> Result<()> {
    let id = job.enqueue(tx).await?.id;
    record(tx, "insert into asked values ($1)", &id).await
}

/// The parent and one of its parts wait for an operator to move them, while the other part runs and adds a third.
async fn enqueue_misplaced(tx: &mut PgConnection) -> Result<()> {
    let parts = json!([
        { "job_type": "free", "payload": Plan { steps: 2, adds_part: true, ..Plan::default() } },
        { "job_type": "pairs", "payload": Plan::default(), "destination": MISNAMED },
    ]);
    let enqueue = sqlx::query_scalar(
        "select job_id from tailcar_enqueue_parent('pairs', $1, null, $2, destination => $3)",
    );
    let enqueue = enqueue.bind(json!(Plan { is_root: true, ..Plan::default() })).bind(parts).bind(MISNAMED);
    let id: String = enqueue.fetch_one(&mut *tx).await?;
    record(tx, "insert into asked values ($1)", &id.parse()?).await
}

/// The lock on the account's row makes the numbers follow the commits.
async fn enqueue_in_order(tx: &mut PgConnection, random: &mut Rng, group: &str) -> Result<()> {
    let order = sqlx::query_scalar("update account set orders = orders + 1 where name = $1 returning orders");
    let place = order.bind(group).fetch_one(&mut *tx).await?;
    enqueue(tx, Plan { is_root: true, place, ..Plan::draw(random) }.job(ORDERED).group(group)).await
}

/// The services share a few keys, each of which always stands for the same request.
async fn enqueue_with_key(tx: &mut PgConnection, random: &mut Rng) -> Result<()> {
    let job = Work::<1>(Plan { is_root: true, ..Plan::default() });
    enqueue(tx, job.key(random.u8(..4).to_string())).await
}

async fn cancel(tx: &mut PgConnection, random: &mut Rng) -> Result<()> {
    let Some(id) = pick(&mut *tx, random, &["WAITING", "CLAIMED", "PENDING", "SLEEPING", "REFUSED"]).await?
    else {
        return Ok(());
    };
    if let Cancellation::Cancelled { .. } = tailcar::cancel(tx, &id).await? {
        let keep = "insert into cancelled select job_id, redrive_generation from tailcar_job_detail where job_id = $1";
        record(tx, keep, &id).await?;
    }
    Ok(())
}

async fn signal(tx: &mut PgConnection, random: &mut Rng) -> Result<()> {
    let Some(id) = pick(&mut *tx, random, &["SLEEPING", "SLEEPING", "CLAIMED", "PENDING"]).await? else {
        return Ok(());
    };
    let step = random.i32(1..3);
    if tailcar::signal(tx, &id, GO.with(step), &()).await? == Signalled::Sent {
        sqlx::query("insert into signalled values ($1, $2)").bind(id).bind(step).execute(tx).await?;
    }
    Ok(())
}

async fn change_parts(tx: &mut PgConnection, random: &mut Rng) -> Result<()> {
    let Some(parent) = pick(&mut *tx, random, &["WAITING"]).await? else { return Ok(()) };
    if random.u8(..3) == 0 {
        tailcar::cancel_parts(tx, &parent).await?;
    } else {
        tailcar::add_parts(tx, &parent, [draw_job(random, 1)]).await?;
    }
    Ok(())
}

async fn reschedule(tx: &mut PgConnection, random: &mut Rng) -> Result<()> {
    let Some(id) = pick(&mut *tx, random, &["CANCELLED", "PENDING", "RETRY", "SLEEPING", "WAITING"]).await?
    else {
        return Ok(());
    };
    tailcar::reschedule(tx, &id, Utc::now() + Duration::from_millis(random.u64(..100))).await?;
    record(tx, "insert into rescheduled values ($1)", &id).await
}

async fn record(tx: &mut PgConnection, insert: &'static str, id: &JobId) -> Result<()> {
    sqlx::query(insert).bind(id.as_str()).execute(tx).await?;
    Ok(())
}
