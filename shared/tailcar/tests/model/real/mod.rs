//! The real side: the statements on PostgreSQL, called as its callers call it.
//!
//! It keeps what processes would have in memory: claims, lane leases and the events they read. Messages are
//! kept by the reference, since the database has no rows for them.

mod consume;
mod relay;
mod repair;
mod retention;
mod rows;
mod sql_consumer;
mod steer;
mod worker;

use sqlx::PgPool;
use sqlx::types::Uuid;
use tailcar::JobType;
use tailcar::attempt::claim::Claim;
use tailcar::database::job_types::{self, Declaration};
use tailcar::relay::lease::{self, Lease};
use tailcar::relay::outbox::EventKey;

use self::sql_consumer::SqlClaim;
use crate::model::operations::Operation;
use crate::model::outcome::Outcome;
use crate::model::reference::Reference;
use crate::model::subject::{DESTINATION, FAILURES, hours};

/// Hours until a claim's lease ends.
pub const CLAIM_LEASE: i64 = 2;
/// Hours until the next attempt.
pub const RETRY_DELAY: i64 = 2;
/// Hours of a pause.
pub const PAUSE: i64 = 1;
/// Hours until the next message after the first return, and at most.
pub const SPACING: i64 = 1;
pub const SPACING_MAX: i64 = 6;
/// Hours until a relay's lease ends.
pub const LANE_LEASE: i64 = 1;
/// Hours that a lane in trouble is left alone.
pub const BACK_OFF: i64 = 3;
/// Hours until a postponed event is due again.
pub const POSTPONED: i64 = 2;
/// Hours until an event that no relay drains is given up.
pub const STRAY_GRACE: i64 = 2;
/// Hours of silence before a job is woken first, and at most.
pub const SAFE_DELAY: i64 = 3;
pub const LONGEST_DELAY: i64 = 12;

/// Hours that a finished job is kept. Shorter than messages live here, which is not allowed in production.
pub const RETENTION: i64 = 6;

/// What a relay has in memory.
#[derive(Default)]
struct Relay {
    lease: Option<Lease>,
    read: Vec<EventKey>,
    sent: Vec<EventKey>,
}

/// A claim, as its consumer has it.
enum Held {
    Rust(Claim),
    Sql(SqlClaim),
}

impl Held {
    fn token(&self) -> Uuid {
        match self {
            Self::Rust(claim) => claim.claimed_by(),
            Self::Sql(claim) => claim.token,
        }
    }
}

/// The processes of one case, and their database.
pub struct Real {
    db: PgPool,
    relays: [Relay; 2],
    claims: Vec<Held>,
}

impl Real {
    /// Declares the failure job, and creates the table for effects. That has no key, so an effect that is applied twice shows up.
    pub async fn prepare(db: &PgPool) {
        sqlx::query("create table effect (job_id text not null)").execute(db).await.unwrap();
        let declared = |name| Declaration::new(&JobType::new(name), Vec::new());
        let types = [declared(DESTINATION).on_failure(Some(FAILURES.to_owned())), declared(FAILURES)];
        job_types::add_missing(db, &types).await.unwrap();
    }

    /// Starts a case on empty tables.
    pub async fn start(db: &PgPool) -> Self {
        for table in ["job", "collection_window", "lane", "effect", "operator_action"] {
            let statement = format!("delete from {table}");
            sqlx::query(sqlx::AssertSqlSafe(statement)).execute(db).await.unwrap();
        }
        lease::declare(db, &[DESTINATION.to_owned()]).await.unwrap();
        Self { db: db.clone(), relays: Default::default(), claims: Vec::new() }
    }

    /// Runs `operation`; `world` is the state before it.
    pub async fn run(&mut self, operation: &Operation, world: &Reference) -> Outcome {
        if let Some(Held::Sql(claim)) = operation.claim().and_then(|number| self.held(number)) {
            return self.end_in_sql(claim, operation).await;
        }
        match operation {
            Operation::Enqueue(slot) => self.enqueue(*slot).await,
            Operation::Relay(relay, step) => self.step(*relay, *step).await,
            Operation::ClaimBatch(messages) => self.claim_batch(&world.distinct_messages(messages)).await,
            Operation::ClaimSuspect(message) => {
                self.claim_suspect(&world.distinct_messages(&[*message])).await
            }
            Operation::ClaimLast => self.claim_suspect(&world.distinct_messages(&world.last_message())).await,
            Operation::ClaimInSql { message, has_time } => {
                self.claim_in_sql(world.distinct_messages(&[*message]).pop(), *has_time).await
            }
            Operation::Renew(claim) => self.renew(*claim).await,
            Operation::Complete(claim) => self.complete(*claim).await,
            Operation::Retry(claim) => self.retry(*claim).await,
            Operation::Release(claim) => self.release(*claim).await,
            Operation::Defer(claim) => self.defer(*claim).await,
            Operation::Skip(claim) => self.skip(*claim).await,
            Operation::PutBack(claim) => self.put_back(*claim).await,
            Operation::Pause(claim) => self.pause(*claim).await,
            Operation::Bury(claim) => self.bury(*claim, "UNREADABLE").await,
            Operation::Conflict(claim) => self.bury(*claim, "WORKFLOW_CONFLICT").await,
            Operation::DeadLetter(messages) => self.dead_letter(&world.distinct_messages(messages)).await,
            Operation::Duplicate(_)
            | Operation::Drop(_)
            | Operation::Forge(..)
            | Operation::Unrunnable(_)
            | Operation::OutOfTime(_) => Outcome::Nothing,
            Operation::Redrive { slot, dry_run } => self.redrive(*slot, *dry_run).await,
            Operation::RedriveAll => self.redrive_all().await,
            Operation::Dismiss(slot) => self.dismiss(*slot).await,
            Operation::Schedule(slot, hours) => self.schedule(*slot, *hours).await,
            Operation::Cancel(slot) => self.cancel(*slot).await,
            Operation::Reschedule(slot, hours) => self.reschedule(*slot, *hours, false).await,
            Operation::CancelAndReschedule(slot, hours) => self.reschedule(*slot, *hours, true).await,
            Operation::RunNow(slot) => self.run_now(*slot).await,
            Operation::PauseLane(hours) => self.pause_lane(*hours).await,
            Operation::Resume => self.resume().await,
            Operation::Collect => self.collect().await,
            Operation::Correct { late } => self.correct(*late, world.window_generation()).await,
            Operation::Backfill(minute) => self.backfill(*minute).await,
            Operation::Reconcile => self.reconcile().await,
            Operation::Expire => self.expire().await,
            Operation::BuryStrays => self.bury_strays().await,
            Operation::Purge => self.purge().await,
            Operation::DeleteJob(slot) => self.delete(*slot).await,
            Operation::Pass(hours) => self.pass(*hours).await,
        }
    }

    /// Lets time pass: moves every timestamp in every row back.
    async fn pass(&self, count: i64) -> Outcome {
        for (table, columns) in [
            ("job", "requested_at created_at"),
            (
                "outbox",
                "created_at enqueued_at next_attempt_at lease_until last_requeued_at send_at sent_at hidden_until",
            ),
            ("job_success", "created_at enqueued_at finished_at sent_at"),
            ("job_death", "enqueued_at finished_at dismissed_at sent_at"),
            ("lane", "lease_until retry_at paused_at paused_until"),
        ] {
            let back: Vec<_> = columns.split(' ').map(|column| format!("{column} = {column} - $1")).collect();
            let update = sqlx::AssertSqlSafe(format!("update {table} set {}", back.join(", ")));
            sqlx::query(update).bind(hours(count)).execute(&self.db).await.unwrap();
        }
        Outcome::Nothing
    }
}
