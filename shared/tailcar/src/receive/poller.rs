//! Receives a queue in a worker: polls SQS, stores each batch, and deletes the messages that were stored.
//!
//! The poller can be dropped at any point. SQS then delivers its last batch again, and holds back the later messages of the same
//! FIFO groups until then.

use std::time::{Duration, Instant};

use aws_sdk_sqs::types::MessageSystemAttributeName::{AwsTraceHeader, MessageGroupId, SentTimestamp};
use aws_sdk_sqs::types::{Message, MessageAttributeValue};
use base64::prelude::{BASE64_STANDARD, Engine};
use tokio::time::sleep;
use tracing::warn;

use super::health::{self, Step};
use super::{SqsMessage, Subscription, Unstored};
use crate::database::bounded_pool::BoundedPool;
use crate::database::runner::stacks;
use crate::lambda::sqs::received_queues::own_queues;
use crate::lambda::sqs::receiver::Receiver;
use crate::process::Failed;
use crate::process::telemetry::Chain;

const RETRY_PAUSE: Duration = Duration::from_secs(2);
/// The shortest time between two polls that are recorded in the database.
const RECORD_INTERVAL: Duration = Duration::from_secs(10);

pub(crate) struct Poller {
    pub subscription: Subscription,
    pub queue: Receiver,
    pub db: BoundedPool,
    /// How long SQS hides a batch from other workers.
    pub hidden_for: Duration,
    /// All of the pipeline's destinations, for each of which a stack would have queues of its own.
    pub destinations: Vec<String>,
}

impl Poller {
    /// `on_success` is called whenever a poll has returned and all its messages are stored, even if there were none.
    pub async fn run(self, on_success: impl Fn()) -> ! {
        while let Err(error) = self.refuse_stacks_own_queue().await {
            self.report_and_pause(Step::Poll, error).await;
        }
        let mut recorded_at: Option<Instant> = None;
        loop {
            if let Err((step, error)) = Box::pin(self.take_batch()).await {
                self.report_and_pause(step, error).await;
                continue;
            }
            on_success();
            if recorded_at.is_none_or(|at| at.elapsed() >= RECORD_INTERVAL) {
                // If this fails, so does the worker's other upkeep, which logs why.
                let _ = self.db.run(async |db| health::record_poll(db, &self.subscription.queue).await).await;
                recorded_at = Some(Instant::now());
            }
        }
    }

    async fn report_and_pause(&self, step: Step, error: Failed) {
        let (queue, error) = (&self.subscription.queue, Chain(&*error).to_string());
        warn!(queue, error, "failed to receive from the queue");
        // The error is in the log already, so a failure to record it for the console is ignored.
        let _ = self.db.run(async |db| health::record_failure(db, queue, step, &error).await).await;
        sleep(RETRY_PAUSE).await;
    }

    /// Fails if the queue belongs to a stack that shares this outbox, whose functions would then miss their messages.
    async fn refuse_stacks_own_queue(&self) -> Result<(), Failed> {
        let name = self.queue.name();
        let record = self.db.watchdog.watch(Box::pin(stacks::read(self.db.db()))).await??;
        // A stack's id ends with `stack/NAME/UUID`.
        for stack in record.stacks.iter().filter_map(|id| id.split('/').nth(1)) {
            if own_queues(stack, self.destinations.iter()).iter().any(|own| own == name) {
                return Err(format!("{name} is one of the stack's own queues").into());
            }
        }
        Ok(())
    }

    async fn poll(&self) -> Result<(Vec<String>, Vec<SqsMessage>), Failed> {
        let polled = self.queue.receive_whole(self.hidden_for).await?.into_iter().map(read);
        Ok(polled.collect::<Option<_>>().ok_or("SQS returned an incomplete message")?)
    }

    async fn take_batch(&self) -> Result<(), (Step, Failed)> {
        let (receipts, messages) = self.poll().await.map_err(|error| (Step::Poll, error))?;
        if messages.is_empty() {
            return Ok(());
        }
        let unstored = self.store(&messages).await.err();
        let is_stored = |position| unstored.as_ref().is_none_or(|kept| !kept.positions.contains(&position));
        let stored: Vec<_> =
            (0..receipts.len()).filter(|at| is_stored(*at)).map(|at| &receipts[at]).collect();
        if !stored.is_empty() {
            self.queue.delete(&stored).await.map_err(|error| (Step::Poll, error))?;
        }
        unstored.map_or(Ok(()), |unstored| Err((Step::Store, unstored.error.into())))
    }

    /// Keeps the batch for as long as the database is unavailable. Polling on would use up the deliveries that the queue's redrive
    /// policy allows, if it has one.
    async fn store(&self, messages: &[SqsMessage]) -> Result<(), Unstored> {
        loop {
            match self.subscription.store_on(&self.db, messages).await {
                Err(Unstored { error, .. }) if error.is_transient() && Unstored::can_record(&error) => {
                    self.report_and_pause(Step::Store, error.into()).await;
                }
                Err(Unstored { error, .. }) if error.is_transient() => {
                    warn!(queue = self.subscription.queue, error = %Chain(&error), "messages are waiting for the database");
                    sleep(RETRY_PAUSE).await;
                }
                stored => return stored,
            }
        }
    }
}

/// Returns a message's receipt handle and its content.
fn read(message: Message) -> Option<(String, SqsMessage)> {
    let text = |value: MessageAttributeValue| {
        value
            .string_value
            .or(value.binary_value.map(|bytes| BASE64_STANDARD.encode(bytes)))
            .unwrap_or_default()
    };
    let mut system = message.attributes.unwrap_or_default();
    let attributes = message.message_attributes.into_iter().flatten();
    let content = SqsMessage {
        id: message.message_id?,
        body: message.body?,
        attributes: attributes.map(|(name, value)| (name, text(value))).collect(),
        group: system.remove(&MessageGroupId),
        trace_header: system.remove(&AwsTraceHeader),
        sent_timestamp: system.remove(&SentTimestamp),
    };
    Some((message.receipt_handle?, content))
}
