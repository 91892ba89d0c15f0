//! *(feature `lambda`)*
//! A separate `main` for each Lambda function of a stack, for those who build each function as its own binary.
//!
//! Each of them starts logging, reads and checks its settings, and then handles events until its sandbox ends. Before each event
//! it checks the database. While the database is unreachable or its schema is too old, the invocation fails with that error. You
//! pass in your own job types and handlers.
//!
//! [`Pipeline::run`](crate::Pipeline::run) serves all these functions from one binary instead. This is the `main` of a separate
//! relay:
//!
//! ```
//! # async fn example() -> Result<(), tailcar::Failed> {
//! const RECEIPT: tailcar::JobType = tailcar::JobType::new("receipt");
//!
//! tailcar::serve::relay(&[RECEIPT]).await?;
//! # Ok(()) }
//! ```

use std::collections::BTreeSet;
use std::error::Error;

use sqlx::migrate::Migrator;

#[doc(inline)]
pub use crate::attempt::claim::{Claim, ClaimedJob};
#[doc(inline)]
pub use crate::consumer::{
    ConsumerSettings, Engine, Error as ConsumeError, EventError, Limits, Queue, VisibilityChange,
};
use crate::handler::Handler;
#[doc(inline)]
pub use crate::handler::{Dispatch, Start};
use crate::job::JobType;
use crate::lambda::deploy::{self, Plan};
use crate::lambda::functions;
#[doc(inline)]
pub use crate::lambda::functions::{consume, dead_letter, events, janitor, monitor_with, start, sweeper};
#[doc(inline)]
pub use crate::lambda::postgres::settings::{Access, Database, Pooler, Tls};
#[doc(inline)]
pub use crate::lambda::postgres::{Error as PostgresError, Postgres, SecretError};
#[doc(inline)]
pub use crate::lambda::sqs::SqsQueue;
#[doc(inline)]
pub use crate::process::Failed;
#[doc(inline)]
pub use crate::repair::{janitor::Retention, reconciler::Pace};

/// Runs a consumer function, which gives its jobs to the handler that `make` returns.
///
/// ```no_run
/// # use tailcar::{Failure, Handler, Job, JobType};
/// # struct Greeter;
/// # impl Handler for Greeter {
/// #     type Payload = ();
/// #     type Prepared = ();
/// #     fn job_type(&self) -> JobType { JobType::new("greeting") }
/// #     async fn prepare(&self, _: &Job<()>) -> Result<(), Failure> { Ok(()) }
/// #     async fn apply(&self, _: &mut sqlx::PgConnection, _: &Job<()>, (): ()) -> Result<(), Failure> { Ok(()) }
/// # }
/// #[tokio::main(flavor = "current_thread")]
/// async fn main() -> Result<(), tailcar::serve::Failed> {
///     tailcar::serve::consumer(async |_| Ok(Greeter)).await
/// }
/// ```
///
/// # Errors
///
/// Fails if the settings are wrong, the handler could not be created, or the Lambda runtime has ended.
pub async fn consumer<H: Handler>(
    make: impl AsyncFnOnce(&Start) -> Result<H, Box<dyn Error + Send + Sync>>,
) -> Result<(), Failed> {
    Box::pin(functions::consumer(make)).await
}

/// Runs the relay function, which sends outbox events to SQS.
///
/// It sends the events for the destinations of `job_types`, which must be exactly the destinations in `QUEUE_URLS`. It also sends
/// the integration events for the queues in `EVENT_QUEUE_ARNS`.
pub async fn relay(job_types: &[JobType]) -> Result<(), Failed> {
    crate::lambda::relay::serve(job_types, &BTreeSet::new(), |settings| settings).await
}

/// Runs the reconciler function, which finds jobs whose message was lost, and has the message sent again. It also enqueues the
/// ticks of stored schedules.
pub async fn reconciler() -> Result<(), Failed> {
    functions::reconciler(async |_| Ok(())).await
}

/// Runs the monitor function, which publishes gauges once a minute for the alarms to watch. The destinations of `job_types` must
/// be exactly the destinations in `DEAD_LETTER_QUEUE_URLS`.
pub async fn monitor(job_types: &[JobType]) -> Result<(), Failed> {
    functions::plain_monitor(job_types, &BTreeSet::new()).await
}

/// Runs the migrator function. An invocation updates Tailcar's schema, then applies the pipeline's `own` migrations, and responds
/// with the migrations that it has applied. A `Delete` request from CloudFormation does nothing.
pub async fn migrator(own: &Migrator) -> Result<(), Failed> {
    Box::pin(deploy::serve(Plan { own: Some(own), ..Plan::default() })).await
}
