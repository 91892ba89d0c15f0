//! An order is reserved, approved, charged and shipped. If it fails or is cancelled on the way, that is taken back.
//!
//! The job's checkpoint and its signal are all the state that there is.

pub mod provider;

use std::time::Duration;

use serde::{Deserialize, Serialize};
use tailcar::{Failure, Job, JobType, Payload, Pipeline, Returns, Signal, Step, Steps, Undo, Undoable};

use crate::provider::{Action, Provider};

/// Whether the manager approves. A webhook sends it with `Order::signal(&mut tx, key, APPROVAL, &true)`.
pub const APPROVAL: Signal<bool> = Signal::new("approval");

const DAY: Duration = Duration::from_hours(24);
const DAYS_TO_DECIDE: u8 = 3;

#[derive(Serialize, Deserialize)]
pub struct Order {
    pub id: i64,
    pub address: String,
}

#[derive(Clone, Copy, Serialize, Deserialize)]
pub enum Stage {
    Reserved { times_asked: u8 },
    Approved,
    Charged,
}

#[derive(Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Outcome {
    Shipped,
    Rejected,
    Unanswered,
}

impl Payload for Order {
    const TYPE: JobType = JobType::new("order");
}

impl Steps for Order {
    type Checkpoint = Stage;
}

impl Returns for Order {
    type Output = Outcome;
}

impl Undoable for Order {
    const UNDO: JobType = JobType::new("undo-order").destination("order");
}

pub async fn fulfil(provider: &Provider, job: Job<Order>) -> Result<Step<Stage, Outcome>, Failure> {
    let (order, key) = (&job.payload, job.idempotency_key());
    match job.checkpoint() {
        None => {
            provider.call(Action::Reserve, order, &key).await?;
            Ok(Step::Continue(Stage::Reserved { times_asked: 0 }))
        }
        Some(Stage::Reserved { times_asked }) => match job.signal(APPROVAL)? {
            Some(true) => Ok(Step::Continue(Stage::Approved)),
            None if !job.has_timed_out(APPROVAL) => {
                provider.call(Action::AskManager, order, &key).await?;
                Ok(wait_a_day(times_asked + 1))
            }
            answer => {
                provider.void(Action::Reserve, order).await;
                Ok(Step::Done(if answer.is_some() { Outcome::Rejected } else { Outcome::Unanswered }))
            }
        },
        Some(Stage::Approved) => {
            provider.call(Action::Charge, order, &key).await?;
            Ok(Step::Continue(Stage::Charged))
        }
        Some(Stage::Charged) => {
            provider.call(Action::Ship, order, &key).await?;
            Ok(Step::Done(Outcome::Shipped))
        }
    }
}

/// Only the last wait closes the signal. After the others, the manager is reminded.
fn wait_a_day(times_asked: u8) -> Step<Stage, Outcome> {
    let wait = if times_asked < DAYS_TO_DECIDE { Step::sleep_or_wake } else { Step::wait };
    wait(Stage::Reserved { times_asked }, APPROVAL, DAY)
}

/// The step after the checkpoint may have made its call too, so each list begins with that one.
pub async fn undo(provider: &Provider, job: Job<Undo<Order>>) -> Result<(), Failure> {
    let actions: &[Action] = match job.last_checkpoint()? {
        None | Some(Stage::Reserved { .. }) => &[Action::Reserve],
        Some(Stage::Approved) => &[Action::Charge, Action::Reserve],
        Some(Stage::Charged) => &[Action::Ship, Action::Charge, Action::Reserve],
    };
    let Undo(order) = &job.payload;
    for action in actions {
        provider.void(*action, order).await;
    }
    Ok(())
}

pub fn pipeline(provider: &'static Provider) -> Pipeline {
    Pipeline::new()
        .external(async |job: Job<Order>| fulfil(provider, job).await)
        .external(async |job: Job<Undo<Order>>| undo(provider, job).await)
}
