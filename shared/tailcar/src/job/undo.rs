//! Declares *undo jobs*, which take back what a job has done if it will never finish.

use serde::{Deserialize, Serialize};

use super::{JobType, Payload};

/// A job type whose unfinished work has to be taken back. Add a handler of [`Undo<Self>`] to the pipeline.
///
/// ```
/// # use tailcar::{Failed, Job, JobType, Payload, Pipeline, Step, Steps, Undo, Undoable};
/// # #[derive(serde::Serialize, serde::Deserialize)]
/// # struct Order { id: i64 }
/// # impl Payload for Order { const TYPE: JobType = JobType::new("order"); }
/// # impl Steps for Order { type Checkpoint = u8; }
/// # async fn fulfil(_: Job<Order>) -> Result<Step<u8>, Failed> { Ok(Step::Done(())) }
/// # async fn refund_if_charged(_: i64) -> Result<(), Failed> { Ok(()) }
/// impl Undoable for Order {
///     const UNDO: JobType = JobType::new("refund").destination("order");
/// }
///
/// async fn refund(job: Job<Undo<Order>>) -> Result<(), Failed> {
///     let Undo(order) = &job.payload;
///     refund_if_charged(order.id).await
/// }
///
/// let pipeline = Pipeline::new().external(fulfil).external(refund);
/// ```
///
/// A job that has ever started gets an undo job if it dies, is cancelled or is replaced. Once that has been claimed, the original
/// never runs again. Before that, a redrive or a reschedule withdraws it.
pub trait Undoable: Payload {
    /// The type of its undo jobs.
    const UNDO: JobType;
}

/// The payload of an undo job, which is that of its original.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Undo<P>(pub P);

impl<P: Undoable> Payload for Undo<P> {
    const TYPE: JobType = JobType { undoes: Some(P::TYPE.name), ..P::UNDO };
}
