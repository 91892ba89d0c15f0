//! The consumer: messages in, finished jobs out.
//!
//! A message is only a hint. The database is asked about the whole batch at once. The claimed jobs are
//! prepared side by side, and each job's effects are committed together with its completion. The response
//! names exactly the messages to keep. So effects in PostgreSQL happen once, however often a message is
//! delivered, and a bad message or job does not affect the others.
//!
//! ```text
//! record ──▶ claim ───────┬─ Won ──▶ prepare ──▶ apply + complete ──▶ acknowledge
//!                         │            └─ fails ──▶ retry or give back ──▶ as early; bury ──▶ acknowledge
//!                         ├─ Suspect ──▶ claimed alone, last ──▶ as Won
//!                         ├─ finished, superseded, now dead ──▶ acknowledge
//!                         ├─ held, early by up to a minute ──▶ keep, until the job may run
//!                         ├─ early by more, or paused ──▶ event NEW again ──▶ acknowledge
//!                         └─ unmatched ──▶ keep, until it goes to the dead-letter queue
//! ```

mod alone;
pub mod answer;
mod attempt;
mod batch;
pub mod claim;
mod closure;
mod deadline;
mod delegation;
pub(crate) mod delivery;
pub(crate) mod dispatch;
mod engine;
mod external;
mod failure;
pub mod finish;
mod finisher;
pub mod give_back;
mod handler;
mod handler_fn;
mod job;
pub mod leases;
mod mode;
pub(crate) mod patience;
pub mod pause;
pub(crate) mod queue;
mod session;
mod settings;
pub(crate) mod singly;
pub(crate) mod source;
mod start;
pub(crate) mod start_failure;
mod stop;
pub(crate) mod tally;
mod transaction;
mod undone;
mod unrecorded;

pub use answer::Answer;
pub use closure::{ExternalClosure, TransactionClosure, external, transaction};
pub use delivery::EventError;
pub use dispatch::Dispatch;
pub use engine::{Engine, Error, Limits};
pub use external::ExternalHandler;
pub use failure::Failure;
pub use handler::Handler;
pub use handler_fn::{ExternalFn, TransactionFn, external_fn, transaction_fn};
pub use job::Job;
pub use mode::{FinishMode, Isolation};
pub use queue::{Queue, VisibilityChange};
pub use settings::ConsumerSettings;
pub use start::Start;
pub use stop::StopSignal;

#[cfg(feature = "lambda")]
pub use crate::lambda::sqs::SqsQueue;
