//! One call of a model through Bedrock's Converse, bounded in tokens and time. A failed call is not repeated here: a
//! throttled model needs a pause, not more calls.
//!
//! No temperature is sent, because newer models refuse a request that has one.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use aws_config::SdkConfig;
use aws_sdk_bedrockruntime::Client;
use aws_sdk_bedrockruntime::config::Builder;
use aws_sdk_bedrockruntime::config::retry::RetryConfig;
use aws_sdk_bedrockruntime::config::timeout::TimeoutConfig;
use aws_sdk_bedrockruntime::error::{BuildError, ProvideErrorMetadata, SdkError};
use aws_sdk_bedrockruntime::operation::converse::ConverseError;
use aws_sdk_bedrockruntime::types::{
    ContentBlock, ConversationRole, InferenceConfiguration, JsonSchemaDefinition, Message, OutputConfig,
    OutputFormat, OutputFormatStructure, OutputFormatType, StopReason, SystemContentBlock, TokenUsage,
};
use serde_json::Value;
use tailcar::fault::FaultPoint;
use tracing::info;

use super::client::{ANSWER_CHARS_MAX, Answer, AskError, BLAMES_THE_SCHEMA, BLAMES_THE_TEXT};
use super::prompt::Prompt;
use crate::config::ModelSettings;

#[derive(Clone, Debug)]
pub struct Bedrock {
    client: Client,
    model: String,
    max_tokens: i32,
    /// Until the model refuses one, as Nova and Llama do. The instructions describe the response too.
    takes_schema: Arc<AtomicBool>,
}

impl Bedrock {
    pub fn new(settings: &ModelSettings, aws: &SdkConfig, timeout: Duration) -> Self {
        // A timeout that is left unset is inherited, and that of other clients is too short for a model.
        let timeouts =
            TimeoutConfig::builder().operation_timeout(timeout).operation_attempt_timeout(timeout).build();
        let config =
            Builder::from(aws).timeout_config(timeouts).retry_config(RetryConfig::disabled()).build();
        Self {
            client: Client::from_conf(config),
            model: settings.id.clone(),
            max_tokens: settings.max_tokens,
            takes_schema: Arc::new(AtomicBool::new(true)),
        }
    }

    pub async fn ask(&self, prompt: &Prompt) -> Result<Answer, AskError> {
        let message =
            Message::builder().role(ConversationRole::User).content(ContentBlock::Text(prompt.input.clone()));
        let asked = self
            .client
            .converse()
            .model_id(&self.model)
            .system(SystemContentBlock::Text(prompt.instructions.to_owned()))
            .messages(message.build()?)
            .inference_config(InferenceConfiguration::builder().max_tokens(self.max_tokens).build());
        let send = |output| asked.clone().set_output_config(output).send().fault_point("model::converse");
        let has_schema = self.takes_schema.load(Ordering::Relaxed);
        let answer = match send(has_schema.then(|| output_config(&prompt.schema)).transpose()?).await {
            Err(error) if has_schema && blames(&error, &BLAMES_THE_SCHEMA) => {
                info!(reason = error.message(), "the model takes no response schema");
                self.takes_schema.store(false, Ordering::Relaxed);
                send(None).await?
            }
            answer => answer?,
        };
        let message = answer.output().and_then(|output| output.as_message().ok());
        let texts = message.into_iter().flat_map(Message::content).filter_map(|block| block.as_text().ok());
        let usage = answer.usage();
        Ok(Answer {
            text: texts.flat_map(|text| text.chars()).filter(|c| *c != '\0').take(ANSWER_CHARS_MAX).collect(),
            is_cut_off: matches!(
                answer.stop_reason(),
                StopReason::MaxTokens | StopReason::ModelContextWindowExceeded
            ),
            // Bedrock refuses a prompt that is too long.
            is_prompt_cut: false,
            input_tokens: usage.map_or(0, TokenUsage::input_tokens),
            output_tokens: usage.map_or(0, TokenUsage::output_tokens),
        })
    }
}

fn output_config(schema: &Value) -> Result<OutputConfig, BuildError> {
    let schema = JsonSchemaDefinition::builder().name("response").schema(schema.to_string()).build()?;
    let format = OutputFormat::builder()
        .r#type(OutputFormatType::JsonSchema)
        .structure(OutputFormatStructure::JsonSchema(schema));
    Ok(OutputConfig::builder().text_format(format.build()?).build())
}

fn status(error: &SdkError<ConverseError>) -> Option<u16> {
    error.raw_response().map(|response| response.status().as_u16())
}

/// Whether the request was invalid, with one of `words` in the message.
fn blames(error: &SdkError<ConverseError>, words: &[&str]) -> bool {
    let message = error.message().unwrap_or_default().to_lowercase();
    status(error) == Some(400) && words.iter().any(|word| message.contains(word))
}

impl From<BuildError> for AskError {
    fn from(error: BuildError) -> Self {
        Self::Refused(error.into())
    }
}

impl From<SdkError<ConverseError>> for AskError {
    fn from(error: SdkError<ConverseError>) -> Self {
        let variant = match status(&error) {
            _ if blames(&error, &BLAMES_THE_TEXT) => Self::Refused,
            Some(400) => Self::Misconfigured,
            Some(403 | 404) => Self::Denied,
            // The model itself failed or took too long, or the answer cannot be read.
            Some(200 | 408 | 424 | 500) => Self::Failed,
            _ if matches!(error, SdkError::TimeoutError(_)) => Self::Failed,
            _ => |source| Self::Busy(source, None),
        };
        variant(Box::new(error))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::Config;
    use crate::config::location::BUNDLED;

    #[test]
    fn call_has_its_own_timeout_and_the_shared_one_to_connect() {
        let [short, own] = [2, 22].map(Duration::from_secs);
        let timeouts = |call| {
            TimeoutConfig::builder()
                .connect_timeout(short)
                .operation_attempt_timeout(call)
                .operation_timeout(call)
                .build()
        };
        let model = testkit::model::ScriptedModel::new(|_| testkit::model::Reaction::Hangs);
        let aws = model.aws().into_builder().timeout_config(timeouts(short)).build();
        let settings = Config::load(&BUNDLED.replace("# id =", "id =")).unwrap().model.unwrap();
        assert_eq!(Bedrock::new(&settings, &aws, own).client.config().timeout_config(), Some(&timeouts(own)));
    }
}
