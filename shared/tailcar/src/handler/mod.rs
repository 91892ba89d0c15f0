//! What a job type defines: its payload, its outside work, its effects, and the meaning of its failures.
//!
//! ```text
//! claim ──▶ payload read ──▶ prepare ──▶ begin ─▶ window locked ─▶ apply ─▶ complete ─▶ commit
//!              │               │                                      │         │
//!              └ DEAD          └──── Transient ▸ RETRY, Permanent ▸ DEAD, Stale ▸ DEAD(STALE)
//!                                    Later, Busy ▸ RETRY, and no attempt is counted
//! ```

mod closure;
pub(crate) mod dispatch;
mod external;
mod failure;
mod handler_fn;
pub(crate) mod hook;
mod job;
pub(crate) mod mode;
mod start;
pub(crate) mod stop;

use std::future::Future;

use serde::de::DeserializeOwned;
use sqlx::PgConnection;

pub use self::closure::{ExternalClosure, TransactionClosure, external, transaction};
pub use self::dispatch::Dispatch;
pub use self::external::ExternalHandler;
pub use self::failure::Failure;
pub use self::handler_fn::{ExternalFn, TransactionFn, external_fn, transaction_fn};
pub use self::hook::Hook;
pub use self::job::Job;
pub use self::mode::{FinishMode, Isolation};
pub use self::start::Start;
pub use self::stop::StopSignal;
use crate::job::JobType;

/// The work of one job type that both calls something outside and writes rows. For only one of the two,
/// [`external`](super::external()) and [`transaction`](super::transaction()) are simpler.
///
/// ```
/// use sqlx::PgConnection;
/// use tailcar::{Failure, Handler, Job, JobType, Payload};
/// # #[derive(serde::Serialize, serde::Deserialize)]
/// # struct Charge { order_id: i64 }
/// # impl Payload for Charge { const TYPE: JobType = JobType::new("charge"); }
/// # struct Bank;
/// # impl Bank { async fn charge(&self, _: i64, _: &str) -> std::io::Result<String> { Ok(String::new()) } }
///
/// struct Cashier {
///     bank: Bank,
/// }
///
/// impl Handler for Cashier {
///     type Payload = Charge;
///     type Prepared = String;
///
///     fn job_type(&self) -> JobType {
///         Self::Payload::TYPE
///     }
///
///     async fn prepare(&self, job: &Job<Charge>) -> Result<String, Failure> {
///         self.bank.charge(job.payload.order_id, job.id().as_str()).await.map_err(Failure::transient)
///     }
///
///     async fn apply(&self, tx: &mut PgConnection, job: &Job<Charge>, receipt: String) -> Result<(), Failure> {
///         let paid = sqlx::query("update purchase set receipt = $1 where order_id = $2");
///         paid.bind(receipt).bind(job.payload.order_id).execute(tx).await?;
///         Ok(())
///     }
/// }
/// ```
///
/// Both halves may run more than once for the same job, but the rows of only one run are committed. A panic
/// counts as a transient failure.
///
/// | | `prepare` | `apply` |
/// |---|---|---|
/// | runs | at least once for each completed job; again after every failure, crash or lost claim | the same, and only after a `prepare` of the same attempt; again after a deadlock, a lock or a lost connection |
/// | may | call S3, HTTP, anything slow | use the transaction it is given |
/// | must not | hold a connection of the engine's pool for long: completions need it | call anything outside or take long: it holds row locks |
/// | its effects | outside: **at least once** | rows: **exactly once**, committed with the job's completion |
///
/// Each job has a transaction of its own, unless its handler chooses another [`FinishMode`].
///
/// To make an outside effect idempotent, send [`Job::id`] as the idempotency key: it is the same in every
/// delivery, attempt and redrive of the job. If the receiver takes no key, let `apply` write a row that the
/// next `prepare` checks. The effect is then repeated only after a crash between the two.
#[diagnostic::on_unimplemented(
    message = "`{Self}` is not a `Handler`",
    note = "add a closure or a function with `.external(…)`, or with `.transaction(…)` if it takes a connection",
    note = "`tailcar::external(…)` and `tailcar::transaction(…)` make a `Handler` of it, as for a test"
)]
pub trait Handler: Send + Sync {
    /// The type of the job's payload. A job whose payload cannot be read becomes DEAD(`BAD_PAYLOAD`);
    /// `serde_json::Value` accepts everything.
    type Payload: DeserializeOwned + Send + Sync;

    /// What `prepare` passes to `apply`. [`Clone`], since `apply` may run again.
    type Prepared: Clone + Send + Sync;

    /// The type of its jobs: their name, their destination and how they are tried.
    ///
    /// Messages for jobs of other destinations are not touched. Outside a `Pipeline`, a job with another name
    /// that was sent here becomes DEAD(`UNKNOWN_JOB_TYPE`).
    ///
    /// `max_attempts` and `max_age` are stored with each job when it is
    /// enqueued; the back-off is read here at each failure.
    fn job_type(&self) -> JobType;

    /// Which transaction `apply` runs in. By default its job's own, with the database's isolation level.
    fn finish_mode(&self) -> FinishMode {
        FinishMode::own_transaction()
    }

    /// Whether `prepare` does anything. If not, a job that was blocked is released rather than applied again.
    #[doc(hidden)]
    fn prepares(&self) -> bool {
        true
    }

    /// The slow work: S3, HTTP, reading. No transaction is open and no connection is held.
    ///
    /// Set a timeout for everything it waits for, or `Pipeline::timeout`: Lambda stops it only a second before the
    /// function ends, and a worker has no limit.
    fn prepare(
        &self,
        job: &Job<Self::Payload>,
    ) -> impl Future<Output = Result<Self::Prepared, Failure>> + Send;

    /// Writes the effects, and may enqueue follow-up jobs, in the transaction that completes the job.
    ///
    /// The job's window is locked and current. Use only the database, and be quick: row locks are held.
    /// Neither commit nor roll back, and use `SET LOCAL`, never `SET`: the next job gets the same connection.
    fn apply(
        &self,
        tx: &mut PgConnection,
        job: &Job<Self::Payload>,
        prepared: Self::Prepared,
    ) -> impl Future<Output = Result<(), Failure>> + Send;
}
