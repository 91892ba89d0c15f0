//! Receives and deletes SQS messages for a worker, which runs jobs in a long-running process. In Lambda, the event source mapping
//! does this instead.

use std::collections::BTreeMap;
use std::time::Duration;

use aws_config::SdkConfig;
use aws_sdk_sqs::Client;
use aws_sdk_sqs::config::timeout::TimeoutConfig;
use aws_sdk_sqs::operation::receive_message::builders::ReceiveMessageFluentBuilder;
use aws_sdk_sqs::types::{DeleteMessageBatchRequestEntry, Message, MessageSystemAttributeName};
use futures::future::try_join_all;

use super::SqsQueue;
use crate::attempt::answer::MessageAction;
use crate::consumer::VisibilityChange;
use crate::consumer::delivery::Delivery;
use crate::consumer::queue::{self, change_visibility};
use crate::fault::FaultPoint;
use crate::process::Failed;

/// The most messages in one call, and the longest poll, that SQS allows.
const MESSAGES_MAX: usize = 10;
const POLL_SECONDS: i32 = 20;
const CALL_TIMEOUT: Duration = Duration::from_secs(25);
const RECEIVES: MessageSystemAttributeName = MessageSystemAttributeName::ApproximateReceiveCount;

pub(crate) struct Receiver {
    client: Client,
    url: String,
    queue: SqsQueue,
}

impl Receiver {
    pub fn new(aws: &SdkConfig, url: &str) -> Result<Self, String> {
        let timeouts = aws.timeout_config().map_or_default(TimeoutConfig::to_builder);
        let config =
            super::config_for(aws, url)?.timeout_config(timeouts.operation_timeout(CALL_TIMEOUT).build());
        let client = Client::from_conf(config.build());
        Ok(Self { queue: SqsQueue::new(client.clone(), url), client, url: url.to_owned() })
    }

    /// The queue's name in SQS.
    pub fn name(&self) -> &str {
        self.url.trim_end_matches('/').rsplit('/').next().unwrap_or_default()
    }

    /// Deletes from one to ten messages.
    pub async fn delete(&self, receipts: &[&String]) -> Result<(), Failed> {
        let mut request = self.client.delete_message_batch().queue_url(&self.url);
        for (position, receipt) in receipts.iter().enumerate() {
            let entry =
                DeleteMessageBatchRequestEntry::builder().id(position.to_string()).receipt_handle(*receipt);
            request = request.entries(entry.build()?);
        }
        // Failures of single entries are ignored. A message that SQS has not deleted is delivered again, and the worker then sees
        // that its job is finished.
        request.send().fault_point("sqs::delete_message_batch").await?;
        Ok(())
    }

    /// Long-polls the queue, and returns at most `most` messages, perhaps none. SQS hides them from other receivers for
    /// `hidden_for`.
    pub async fn receive(&self, most: usize, hidden_for: Duration) -> Result<Vec<Delivery>, Failed> {
        let request = self.client.receive_message().message_system_attribute_names(RECEIVES);
        Ok(self.poll(request, most, hidden_for).await?.into_iter().map(delivery).collect())
    }

    /// Like `receive`, for a queue of another service. SQS returns a message's attributes only if they are asked for.
    pub async fn receive_whole(&self, hidden_for: Duration) -> Result<Vec<Message>, Failed> {
        let request = self.client.receive_message().message_attribute_names("All");
        self.poll(
            request.message_system_attribute_names(MessageSystemAttributeName::All),
            MESSAGES_MAX,
            hidden_for,
        )
        .await
    }

    async fn poll(
        &self,
        request: ReceiveMessageFluentBuilder,
        most: usize,
        hidden_for: Duration,
    ) -> Result<Vec<Message>, Failed> {
        let request = request
            .queue_url(&self.url)
            .max_number_of_messages(most.min(MESSAGES_MAX).try_into()?)
            .visibility_timeout(queue::seconds(hidden_for))
            .wait_time_seconds(POLL_SECONDS);
        let received = request.send().fault_point("sqs::receive_message").await?;
        Ok(received.messages.unwrap_or_default())
    }

    /// Deletes each message, or changes its visibility timeout, as its action says. The keys of `actions` are receipt handles.
    pub async fn settle(&self, actions: &BTreeMap<String, MessageAction>) -> Result<(), Failed> {
        let (mut deleted, mut changes) = (Vec::new(), Vec::new());
        for (receipt, action) in actions {
            let change =
                |wait| VisibilityChange { receipt_handle: receipt.clone(), seconds: queue::seconds(wait) };
            match action {
                MessageAction::Delete => deleted.push(receipt),
                action => changes.extend(action.wait().map(change)),
            }
        }
        change_visibility(&self.queue, &changes).await;
        try_join_all(deleted.chunks(MESSAGES_MAX).map(|some| self.delete(some))).await.map(drop)
    }
}

fn delivery(message: Message) -> Delivery {
    let receives = message.attributes().and_then(|attributes| attributes.get(&RECEIVES)?.parse().ok());
    let Message { message_id, receipt_handle, body, .. } = message;
    Delivery::new(
        message_id.unwrap_or_default(),
        receipt_handle,
        receives.unwrap_or(1),
        &body.unwrap_or_default(),
    )
}
