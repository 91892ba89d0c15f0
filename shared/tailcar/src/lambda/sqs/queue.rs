//! A consumer's queue in SQS.

use std::collections::BTreeMap;
use std::error::Error;

use aws_sdk_sqs::types::{ChangeMessageVisibilityBatchRequestEntry as Entry, QueueAttributeName};

use crate::consumer::{Queue, VisibilityChange};
use crate::fault::FaultPoint;

/// The attributes whose sum is the number of all messages in a queue. The visible messages alone would not do, because Tailcar
/// keeps unusable messages in a dead-letter queue invisible for hours at a time.
const DEPTHS: [QueueAttributeName; 3] = [
    QueueAttributeName::ApproximateNumberOfMessages,
    QueueAttributeName::ApproximateNumberOfMessagesNotVisible,
    QueueAttributeName::ApproximateNumberOfMessagesDelayed,
];

/// The queue in SQS that a consumer's messages come from.
#[derive(Clone, Debug)]
pub struct SqsQueue {
    client: aws_sdk_sqs::Client,
    queue_url: String,
}

impl SqsQueue {
    /// Creates the client without calling SQS, so a missing queue causes an error only when the client is used.
    pub fn new(client: aws_sdk_sqs::Client, queue_url: &str) -> Self {
        Self { client, queue_url: queue_url.to_owned() }
    }

    /// Creates an `SqsQueue` for each entry of `urls`, which maps destination names to queue URLs. The result has the same keys.
    pub fn of_each(client: &aws_sdk_sqs::Client, urls: BTreeMap<String, String>) -> BTreeMap<String, Self> {
        urls.into_iter().map(|(name, url)| (name, Self::new(client.clone(), &url))).collect()
    }

    /// The approximate number of messages in the queue, visible or not.
    pub async fn depth(&self) -> Result<u64, Box<dyn Error + Send + Sync>> {
        let request = self.client.get_queue_attributes().queue_url(&self.queue_url);
        let call = request.set_attribute_names(Some(DEPTHS.to_vec())).send();
        let answer = call.fault_point("sqs::queue_depth").await?;
        let number = |part| answer.attributes()?.get(part)?.parse::<u64>().ok();
        Ok(DEPTHS.iter().filter_map(number).sum())
    }
}

impl Queue for SqsQueue {
    async fn change_visibility(
        &self,
        changes: &[VisibilityChange],
    ) -> Result<Vec<String>, Box<dyn Error + Send + Sync>> {
        let entries = changes.iter().enumerate().map(|(position, change)| entry(position, change));
        let output = self
            .client
            .change_message_visibility_batch()
            .queue_url(&self.queue_url)
            .set_entries(Some(entries.collect::<Result<_, _>>()?))
            .send()
            .fault_point("sqs::change_visibility")
            .await?;
        let refused = output.failed().iter().filter(|entry| !is_over(entry.code(), entry.message()));
        Ok(refused.map(|entry| entry.code().to_owned()).collect())
    }
}

fn entry(position: usize, change: &VisibilityChange) -> Result<Entry, aws_sdk_sqs::error::BuildError> {
    Entry::builder()
        .id(position.to_string())
        .receipt_handle(&change.receipt_handle)
        .visibility_timeout(change.seconds)
        .build()
}

/// Whether SQS has refused a change of visibility only because the receiver no longer holds the message, for example after its
/// visibility timeout, which is harmless. SQS has three ways to say so: two error codes and a text.
fn is_over(code: &str, message: Option<&str>) -> bool {
    code.ends_with("MessageNotInflight")
        || code.ends_with("ReceiptHandleIsInvalid")
        || message.is_some_and(|message| message.contains("not available for visibility timeout change"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn delivery_that_is_over_is_benign() {
        let words = "Value AQEB for parameter ReceiptHandle is invalid. Reason: Message does not exist or \
                     is not available for visibility timeout change.";
        assert!(is_over("AWS.SimpleQueueService.MessageNotInflight", None));
        assert!(is_over("ReceiptHandleIsInvalid", None));
        assert!(is_over("InvalidParameterValue", Some(words)));
        assert!(!is_over("RequestThrottled", None));
    }
}
