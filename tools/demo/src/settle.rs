//! Waits, up to a deadline, until every job has ended and every queue is empty.

use std::time::{Duration, Instant};

use audit::Balance;
use tailcar::lambda::sqs::SqsQueue;

use crate::progress::Progress;
use crate::stack::Stack;

/// Often enough for the progress bar, rarely enough not to disturb.
const LOOK_EVERY: Duration = Duration::from_millis(250);

/// The state when the waiting ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Settled {
    pub balance: Balance,
    /// Visible or in flight.
    pub messages: i64,
    pub waited: Duration,
}

#[derive(Debug, thiserror::Error)]
pub enum Error {
    #[error("cannot count the unfinished jobs")]
    Database(#[from] tailcar::Error),
    #[error("cannot count the messages of a queue")]
    Queue(#[source] Box<dyn std::error::Error + Send + Sync>),
}

pub async fn wait(stack: &Stack, deadline: Duration) -> Result<Settled, Error> {
    let began = Instant::now();
    let mut progress: Option<Progress> = None;
    loop {
        let balance = audit::balance(&stack.db).await?;
        let messages = messages(stack, stack.deployed.queues.values()).await?;
        let settled = Settled { balance, messages, waited: began.elapsed() };
        let (ended, all) = (balance.succeeded + balance.dead, balance.committed);
        let bar = progress
            .get_or_insert_with(|| Progress::new("Finishing jobs", usize::try_from(all).unwrap_or(0)));
        bar.reach(usize::try_from(ended).unwrap_or(0));
        if (balance.is_settled() && messages == 0) || settled.waited >= deadline {
            return Ok(settled);
        }
        tokio::time::sleep(LOOK_EVERY).await;
    }
}

/// Counts visible messages and those in flight.
pub async fn messages(stack: &Stack, queues: impl Iterator<Item = &String>) -> Result<i64, Error> {
    let mut messages = 0;
    for queue in queues {
        messages += SqsQueue::new(stack.sqs.clone(), queue).depth().await.map_err(Error::Queue)?;
    }
    Ok(i64::try_from(messages).unwrap_or(i64::MAX))
}
