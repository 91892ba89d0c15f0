//! Sends messages to SQS for the relay, which reads them from the outbox. Each batch takes one `SendMessageBatch` request.
//!
//! The SDK's own retries are off, because they would delay the invocation, and hide the failure from the relay's logs. Instead
//! the relay backs off from the failing queue, and stores that backoff in the database, so that it outlasts the invocation.
//! Timeouts are short, so that a queue without a network route costs seconds and not the whole invocation.

use std::error::Error;
use std::time::Duration;

use aws_sdk_sqs::Client;
use aws_sdk_sqs::config::interceptors::BeforeTransmitInterceptorContextMut;
use aws_sdk_sqs::config::retry::RetryConfig;
use aws_sdk_sqs::config::timeout::TimeoutConfig;
use aws_sdk_sqs::config::{ConfigBag, Intercept, RuntimeComponents};
use aws_sdk_sqs::error::{BoxError, ProvideErrorMetadata, SdkError};
use aws_sdk_sqs::types::{
    BatchResultErrorEntry, MessageAttributeValue, MessageSystemAttributeNameForSends,
    MessageSystemAttributeValue, QueueAttributeName, SendMessageBatchRequestEntry,
};

use crate::fault::FaultPoint;
use crate::process::telemetry::Chain;
use crate::relay::batch::CALL_BYTES_MAX;
use crate::relay::classify;
use crate::relay::sender::{BatchEntry, Refused, SendError, SendReply, Sender};

/// How long opening a connection may take.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(1);

#[derive(Clone, Debug)]
pub struct SqsSender(Client);

impl SqsSender {
    /// Creates a client that does not retry, and gives up on a call after `send_timeout`.
    pub fn new(config: &aws_config::SdkConfig, send_timeout: Duration) -> Self {
        Self::with(aws_sdk_sqs::config::Builder::from(config), send_timeout)
    }

    /// Like `new`, but in the region of the queue at `url`.
    pub(crate) fn for_queue(
        config: &aws_config::SdkConfig,
        url: &str,
        send_timeout: Duration,
    ) -> Result<Self, String> {
        Ok(Self::with(super::config_for(config, url)?, send_timeout))
    }

    /// Returns the region, the account and the name of the queue at `url`. They decide where a call goes, unlike the URL's host.
    #[cfg(feature = "worker")]
    pub(crate) fn queue_at(&self, url: &str) -> String {
        let region = self.0.config().region().map_or_default(ToString::to_string);
        let mut path = url.trim_end_matches('/').rsplit('/');
        let (name, account) = (path.next().unwrap_or_default(), path.next().unwrap_or_default());
        format!("{region}/{account}/{name}")
    }

    fn with(config: aws_sdk_sqs::config::Builder, send_timeout: Duration) -> Self {
        let timeouts =
            TimeoutConfig::builder().connect_timeout(CONNECT_TIMEOUT).operation_timeout(send_timeout).build();
        let config = config.retry_config(RetryConfig::disabled()).timeout_config(timeouts).build();
        Self(Client::from_conf(config))
    }

    /// Keeps the SDK from passing the invocation's X-Ray trace on to the messages that it sends.
    ///
    /// The trace counts the invocations that have triggered each other, and Lambda stops a long chain as a recursive loop. A
    /// relay that runs on demand is invoked by a message from one process that has enqueued a job, and inherits that process's
    /// trace. But it then sends the jobs of all processes. Lambda would count all those jobs as part of the one chain, and in the
    /// end drop them.
    pub(crate) fn without_invocations_trace(self) -> Self {
        Self(Client::from_conf(self.0.config().to_builder().interceptor(RemoveTrace).build()))
    }
}

#[derive(Debug)]
struct RemoveTrace;

impl Intercept for RemoveTrace {
    fn name(&self) -> &'static str {
        "RemoveTrace"
    }

    /// Removes the trace header. The request is signed by now, but the signature never covers this header, so it stays valid.
    fn modify_before_transmit(
        &self,
        context: &mut BeforeTransmitInterceptorContextMut<'_>,
        _: &RuntimeComponents,
        _: &mut ConfigBag,
    ) -> Result<(), BoxError> {
        context.request_mut().headers_mut().remove("x-amzn-trace-id");
        Ok(())
    }
}

impl Sender for SqsSender {
    async fn send(&self, queue_url: &str, entries: &[BatchEntry]) -> Result<SendReply, SendError> {
        let mut request = self.0.send_message_batch().queue_url(queue_url);
        for entry in entries {
            request =
                request.entries(to_sdk(entry).map_err(|error| SendError::unanswered(error.to_string()))?);
        }
        let answer = request
            .send()
            .fault_point("sqs::send_message_batch")
            .await
            .map_err(|error| call_error(&error))?;
        Ok(SendReply {
            sent: answer.successful.into_iter().map(|entry| entry.id).collect(),
            refused: answer.failed.into_iter().map(from_sdk).collect(),
        })
    }

    async fn message_bytes_max(&self, queue_url: &str) -> Result<usize, SendError> {
        let name = QueueAttributeName::MaximumMessageSize;
        let request = self.0.get_queue_attributes().queue_url(queue_url).attribute_names(name.clone());
        let answer = request
            .send()
            .fault_point("sqs::get_queue_attributes")
            .await
            .map_err(|error| call_error(&error))?;
        let max = answer.attributes().and_then(|attributes| attributes.get(&name)?.parse().ok());
        Ok(max.unwrap_or(CALL_BYTES_MAX))
    }
}

fn to_sdk(entry: &BatchEntry) -> Result<SendMessageBatchRequestEntry, aws_sdk_sqs::error::BuildError> {
    let mut request = SendMessageBatchRequestEntry::builder()
        .id(&entry.id)
        .message_body(&entry.body)
        .set_message_group_id(entry.group_id.clone())
        .set_message_deduplication_id(entry.deduplication_id.clone());
    for (name, text) in &entry.attributes {
        let value = MessageAttributeValue::builder().data_type("String").string_value(text);
        request = request.message_attributes(name, value.build()?);
    }
    if let Some(header) = &entry.trace_header {
        let value = MessageSystemAttributeValue::builder().data_type("String").string_value(header);
        request = request
            .message_system_attributes(MessageSystemAttributeNameForSends::AwsTraceHeader, value.build()?);
    }
    request.build()
}

fn from_sdk(failed: BatchResultErrorEntry) -> Refused {
    Refused {
        id: failed.id,
        code: failed.code,
        message: failed.message.unwrap_or_default(),
        sender_fault: failed.sender_fault,
    }
}

/// Converts an error of the SDK into a `SendError`, which has a code only if SQS has responded with an error. Without a code it
/// is unknown whether SQS has carried out the call.
fn call_error<E>(error: &SdkError<E>) -> SendError
where
    E: Error + ProvideErrorMetadata + 'static,
{
    match error {
        SdkError::ServiceError(refusal) => SendError {
            code: Some(classify::code_of(refusal.raw().status().as_u16(), error.code())),
            message: error.message().unwrap_or("the queue gave no reason").to_owned(),
        },
        _ => SendError::unanswered(Chain(error).to_string()),
    }
}
