//! The consumer: runs the jobs of a batch of SQS messages within one Lambda invocation.
//!
//! A message is only a hint that a job may be due; the job's row decides. Usually the whole batch is claimed at once.
//! Their handlers' `prepare` steps run concurrently, and the rows that a handler writes are committed together with its job's
//! completion. The response names exactly the messages that must stay in the queue. So effects in PostgreSQL happen once,
//! however often a message is delivered, and a bad message or job does not affect the others.
//!
//! What happens to a message depends on what the claim finds:
//!
//! | the job | what follows |
//! |---|---|
//! | was claimed | its handler runs. After a success, or if the job becomes DEAD, the message is deleted |
//! | has crashed or was cut off, is on its last attempt, or is large | it is claimed by itself, and runs alone |
//! | is finished, redriven since, or made DEAD by the claim | the message is deleted |
//! | is claimed by another consumer, or due within a minute | the message stays, and comes back when the job may run |
//! | is paused for seconds at a handler's request | a deployed consumer sleeps until then, and claims it again (`short_pause`) |
//! | is due later, is paused, or finds no time to start | its outbox event is set back to NEW for a later message, and this message is deleted |
//! | does not exist | the message stays, until SQS moves it to the dead-letter queue |
//!
//! A job that has failed and will be retried is treated like any job that is due at the time of its retry. One that has committed
//! a step is claimed again while there is time (`steps`).
//!
//! An [`Engine`] lives as long as its process, and makes a `batch` for each invocation. The batch reads the messages
//! (`delivery`), and claims the jobs that the `rule` lets start. A `round` prepares those, and hands them to the `finisher` for
//! their transactions, of which slow ones `overlap`. The batch then hands back the jobs that are still `unclaimed`, tells the `queue`
//! when to deliver the kept messages again, and logs its `tally`. The steps of a single job are in `attempt`, which a worker uses too.

mod batch;
pub(crate) mod delivery;
mod engine;
mod finisher;
mod overlap;
pub(crate) mod queue;
mod round;
mod rule;
mod sandbox;
mod settings;
mod short_pause;
pub(crate) mod start_failure;
mod steps;
mod tally;
mod unclaimed;
mod unrecorded;

pub use delivery::EventError;
pub use engine::{Engine, Error, Limits};
pub use queue::{Queue, VisibilityChange};
pub use settings::ConsumerSettings;
