//! A language model on Amazon Bedrock or at a chat server, which is asked each question once.
//!
//! Its answer is stored as soon as it arrives. A job that is tried again, or another one with the same question, reads
//! it from there and costs nothing. Throttling pauses the jobs and uses up no attempt. Whenever the caller has to do
//! without the model, a metric counts it.

use std::error::Error;
use std::sync::Arc;
use std::time::Duration;

use aws_config::SdkConfig;
use serde::de::DeserializeOwned;
use serde_json::{Deserializer, Value, json};
use sqlx::PgPool;
use tailcar::Failure;
use tailcar::job::identity::sha256_hex;
use tailcar::lambda::metrics::Line;
use tailcar::lambda::telemetry::Chain;
use tailcar::serve::Start;
use tokio::sync::Semaphore;
use tracing::{error, info, warn};

pub mod bedrock;
mod chat;
pub mod client;
pub(crate) mod health;
pub mod prompt;
mod rows;

use self::client::{AskError, Client};
use self::prompt::Prompt;
use self::rows::Reservation;
use crate::config::{Config, ModelSettings};

/// Only a worker has a longer timeout, which stands for none.
const LAMBDA_TIMEOUT_MAX: Duration = Duration::from_mins(15);
/// In its place, so that neither a call that hangs nor the reservation of a killed process lasts for ever.
const WORKER_TIMEOUT: Duration = Duration::from_mins(1);
/// A worker's chat server may be a laptop, which takes a minute for a long prompt, and lets the others wait meanwhile.
const SERVER_TIMEOUT: Duration = Duration::from_mins(4);
const SERVER_CHOICES_MAX: usize = 2;

/// Why a response that was paid for is not used.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Unusable {
    #[error("the response was truncated; raise max_tokens")]
    CutOff,
    #[error("the server read only part of the prompt; set its context length to 16384 tokens")]
    PromptCut,
    #[error("the response is not in the requested JSON format")]
    Malformed,
    #[error("the text does not support the response")]
    Unsupported,
}

#[derive(Clone, Debug)]
pub struct Model {
    /// For callers, to read what they ask about.
    pub(crate) db: PgPool,
    pub(crate) settings: ModelSettings,
    client: Arc<Client>,
    /// A choose job holds a permit, so that slow calls leave the destination room for explanations and notices.
    pub(crate) choices: Arc<Semaphore>,
    /// A reservation older than this belongs to a function that has ended.
    function_timeout: Duration,
    /// It asks nothing new once so many texts were asked about today.
    budget: i64,
}

impl Model {
    /// The model of the configuration, if it has one.
    pub fn configured(config: &Config, start: &Start) -> Option<Self> {
        let settings = config.model.as_ref()?;
        info!(model = %settings, "using a language model");
        Some(Self::new(settings, &start.aws, start.connections(1), start.settings.function_timeout))
    }

    pub fn new(settings: &ModelSettings, aws: &SdkConfig, db: PgPool, function_timeout: Duration) -> Self {
        let (function_timeout, choices) = match settings.server {
            _ if function_timeout <= LAMBDA_TIMEOUT_MAX => (function_timeout, Semaphore::MAX_PERMITS),
            None => (WORKER_TIMEOUT, Semaphore::MAX_PERMITS),
            Some(_) => (SERVER_TIMEOUT, SERVER_CHOICES_MAX),
        };
        // The other half is for the database, before and after.
        let client = Arc::new(Client::new(settings, aws, function_timeout / 2));
        let reserve = if settings.chooses_causes { settings.texts_per_day / 2 } else { 0 };
        Self {
            db,
            client,
            choices: Arc::new(Semaphore::new(choices)),
            settings: settings.clone(),
            function_timeout,
            budget: settings.texts_per_day - reserve,
        }
    }

    /// With the half of the day's budget that is kept for choosing causes once a session's news are in.
    pub(crate) fn with_reserve(&self) -> Self {
        let settings = ModelSettings { waits_for_budget: false, ..self.settings.clone() };
        Self { budget: settings.texts_per_day, settings, ..self.clone() }
    }

    /// What `check` makes of the model's response, or `None` if the caller has to do without: the request or the response
    /// is refused, the model fails in the last attempt too, or the day's budget is used up.
    pub async fn ask<T>(
        &self,
        prompt: &Prompt,
        is_last_attempt: bool,
        check: impl FnOnce(&str) -> Result<T, Unusable>,
    ) -> Result<Option<T>, Failure> {
        let digest = self.digest(prompt);
        match rows::reserve(&self.db, &digest, self.budget, self.function_timeout).await? {
            Reservation::Granted => {}
            Reservation::Answered(answer) => return Ok(counted(check(&answer))),
            Reservation::HeldByAnother => {
                return Err(Failure::later(
                    None,
                    "another job is already sending the model the same request",
                ));
            }
            Reservation::OverBudget if self.settings.waits_for_budget => {
                return Err(Failure::busy(None, "the model's texts_per_day limit has been reached"));
            }
            Reservation::OverBudget => {
                info!("the model's texts_per_day limit has been reached, so the rules do it");
                return Ok(None);
            }
        }
        let error = match self.client.ask(prompt).await {
            Ok(answer) => {
                let text = answer.whole();
                // A prompt that was cut is worth another call once the server has a larger context.
                let kept = (!answer.is_prompt_cut).then(|| text.unwrap_or_default());
                rows::settle(&self.db, &digest, kept).await?;
                info!(answer.input_tokens, answer.output_tokens, "asked the model");
                let checked = text.and_then(check);
                let failure = checked.as_ref().err().map(Unusable::to_string);
                health::record(&self.db, &self.settings.id, failure).await?;
                return Ok(counted(checked));
            }
            Err(error) => error,
        };
        rows::settle(&self.db, &digest, None).await?;
        health::record(&self.db, &self.settings.id, Some(error.summary())).await?;
        if !matches!(error, AskError::Busy(..) | AskError::Failed(_) | AskError::Refused(_)) {
            error!(model = self.settings.id, error = %Chain(&error), "the model is misconfigured");
            Line::stack().count("ModelMisconfigured", 1).emit();
        }
        match error {
            AskError::Busy(_, wait) => Err(Failure::busy(wait, error)),
            AskError::Denied(_)
            | AskError::Unreachable(_)
            | AskError::WrongUrl(_)
            | AskError::WrongKey(_) => Err(Failure::busy(None, error)),
            AskError::Failed(_) if !is_last_attempt => Err(Failure::transient(error)),
            // An invalid request may be the fault of one text, which must not pause the others.
            AskError::Failed(_)
            | AskError::Refused(_)
            | AskError::Misconfigured(_)
            | AskError::Invalid(_) => Ok(counted(Err(error))),
        }
    }

    /// Includes `max_tokens`, so that raising it gives a text whose response was cut off another call. The default is left
    /// out, as in the digests that earlier releases stored.
    fn digest(&self, prompt: &Prompt) -> String {
        let ModelSettings { id, max_tokens, server, .. } = &self.settings;
        let mut request = vec![json!(id), json!(prompt.instructions), json!(prompt.input)];
        request.extend((*max_tokens != 1_000).then(|| json!(max_tokens)));
        // Two servers may have different models under one name.
        request.extend(server.iter().map(|server| json!(server.url.as_str())));
        sha256_hex(json!(request).to_string().as_bytes())
    }
}

/// Emits 0 or 1 for each text, so that the metric's average is the share of fallbacks.
fn counted<T>(outcome: Result<T, impl Error + 'static>) -> Option<T> {
    Line::stack().count("ModelFallbacks", outcome.is_err().into()).emit();
    outcome.inspect_err(|error| warn!(error = %Chain(error), "falling back to the rules")).ok()
}

/// Reads the last JSON object in an answer. Some models write words, a fence or a draft before it.
pub(crate) fn parsed<T: DeserializeOwned>(answer: &str) -> Result<T, Unusable> {
    let (mut rest, mut last) = (answer, None);
    while let Some(start) = rest.find('{') {
        let mut values = Deserializer::from_str(&rest[start..]).into_iter::<Value>();
        let length = match values.next() {
            Some(Ok(object)) => {
                last = Some(object);
                values.byte_offset()
            }
            // The result is unfinished, and neither its draft nor one of its parts may stand for it.
            Some(Err(error)) if error.is_eof() => return Err(Unusable::Malformed),
            _ => 1,
        };
        rest = &rest[start + length..];
    }
    last.and_then(|object| serde_json::from_value(object).ok()).ok_or(Unusable::Malformed)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn last_object_of_an_answer_is_its_result() {
        for (answer, expected) in [
            (r#"Draft: ```{"a": 1}``` Result: ```{"a": 2, "b": {"a": 3}}```"#, Some(2)),
            (r#"I fill {a} in: {"a": 2, "b": "}"} :-}"#, Some(2)),
            (r#"{"a": 1} No, wait: {"b": {"a": 3}, "a": "#, None),
            ("none", None),
        ] {
            assert_eq!(
                parsed::<Value>(answer).ok().and_then(|object| object["a"].as_i64()),
                expected,
                "{answer}"
            );
        }
    }
}
