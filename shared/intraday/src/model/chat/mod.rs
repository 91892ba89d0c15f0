//! One call of a model through the chat completions API, which Ollama, llama.cpp and most providers have.
//!
//! It is bounded in tokens, bytes and time. The key is in no error, and follows no redirect.

mod context;
mod response;

use std::fmt;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::time::Duration;

use reqwest::header::{CONTENT_TYPE, RETRY_AFTER};
use reqwest::redirect::Policy;
use serde_json::{Value, json};
use tailcar::fault::FaultPoint;
use tokio::sync::{Mutex, OnceCell};
use url::Host;

use self::response::{Rejection, Response};
use super::client::{Answer, AskError, BLAMES_THE_SCHEMA};
use super::prompt::Prompt;
use crate::config::secrets::Secrets;
use crate::config::{ModelServer, ModelSettings};
use crate::input::sources::secret;

const CONNECT_TIMEOUT: Duration = Duration::from_secs(10);
const RESPONSE_BYTES_MAX: usize = 1024 * 1024;

/// For each optional part of a request, the words with which a server refuses it. [`Chat::body`] has the same order.
///
/// The last is the system message. Each server has its own words for that, so it goes after any refusal that is not understood.
const OPTIONS: [&[&str]; 4] = [&["max_completion_tokens"], &["temperature"], &BLAMES_THE_SCHEMA, &[]];

pub struct Chat {
    server: ModelServer,
    model: String,
    max_tokens: i32,
    timeout: Duration,
    http: OnceCell<reqwest::Client>,
    /// The key is kept until a call is rejected, so that a new one needs no restart.
    key: Mutex<Option<String>>,
    /// Which of the [`OPTIONS`] the server takes, as far as is known.
    takes: [AtomicBool; 4],
}

impl Chat {
    pub(super) fn new(settings: &ModelSettings, server: &ModelServer, timeout: Duration) -> Self {
        Self {
            server: server.clone(),
            model: settings.id.clone(),
            max_tokens: settings.max_tokens,
            timeout,
            http: OnceCell::new(),
            key: Mutex::default(),
            takes: [true; 4].map(AtomicBool::new),
        }
    }

    pub(super) async fn ask(&self, prompt: &Prompt) -> Result<Answer, AskError> {
        let late = |_| AskError::Failed(format!("no response within {:?}", self.timeout).into());
        tokio::time::timeout(self.timeout, self.negotiate(prompt)).await.map_err(late)?
    }

    /// Repeats the request without each option that the server refuses.
    async fn negotiate(&self, prompt: &Prompt) -> Result<Answer, AskError> {
        let key = self.key().await?;
        let mut options = self.takes.each_ref().map(|takes| takes.load(Relaxed));
        loop {
            let response = self.post(&self.body(prompt, options), key.as_deref()).await?;
            if let Some(answer) = response::completion(response.status, &response.body) {
                // Only a success shows that the option was at fault, and not this one text.
                self.takes.iter().zip(options).for_each(|(takes, is_taken)| takes.store(is_taken, Relaxed));
                return Ok(Answer { is_prompt_cut: context::is_cut(prompt, answer.input_tokens), ..answer });
            }
            let rejection =
                Rejection::new(&response, &Secrets::of_keys(key.as_deref()).with_url(&self.server.url));
            let error = rejection.error(&self.model);
            let is_blamed = |words: &[&str]| match words {
                [] => matches!(error, AskError::Invalid(_)),
                words => rejection.blames(words),
            };
            let refused =
                options.iter_mut().zip(OPTIONS).find(|(is_sent, words)| **is_sent && is_blamed(words));
            let Some((is_sent, _)) = refused else {
                *self.key.lock().await = None;
                return Err(error);
            };
            *is_sent = false;
        }
    }

    fn body(&self, prompt: &Prompt, options: [bool; 4]) -> Value {
        let [has_max_tokens, has_temperature, has_schema, has_system_role] = options;
        let Prompt { instructions, input, .. } = prompt;
        let messages = if has_system_role {
            json!([{"role": "system", "content": instructions}, {"role": "user", "content": input}])
        } else {
            json!([{"role": "user", "content": format!("{instructions}\n\n{input}")}])
        };
        let mut body = json!({"model": self.model, "messages": messages, "stream": false});
        // OpenAI's reasoning models refuse the older name. It comes first, since Ollama silently ignores the newer.
        body[if has_max_tokens { "max_tokens" } else { "max_completion_tokens" }] = json!(self.max_tokens);
        if has_temperature {
            // A small model copies a quote more reliably without sampling.
            body["temperature"] = json!(0);
        }
        if has_schema {
            let schema = json!({"name": "response", "strict": true, "schema": prompt.schema});
            body["response_format"] = json!({"type": "json_schema", "json_schema": schema});
        }
        body
    }

    async fn key(&self) -> Result<Option<String>, AskError> {
        let mut kept = self.key.lock().await;
        if let (None, Some(place)) = (&*kept, &self.server.key) {
            let key = secret(place).await.map_err(AskError::WrongKey)?;
            if key.is_empty() || !key.bytes().all(|byte| byte.is_ascii_graphic()) || key.starts_with('{') {
                return Err(AskError::WrongKey("store the key alone, as plain text without spaces".into()));
            }
            *kept = Some(key);
        }
        Ok(kept.clone())
    }

    async fn post(&self, body: &Value, key: Option<&str>) -> Result<Response, AskError> {
        let http = self.http.get_or_try_init(async || self.http_client()).await?;
        let url = format!("{}/chat/completions", self.server.url.as_str().trim_end_matches('/'));
        let mut request = http.post(url).header(CONTENT_TYPE, "application/json").body(body.to_string());
        if let Some(key) = key {
            request = request.bearer_auth(key);
        }
        let mut response = request.send().fault_point("model::chat").await?;
        let mut bytes = Vec::new();
        while let Some(chunk) = response.chunk().await? {
            bytes.extend_from_slice(&chunk);
            if bytes.len() > RESPONSE_BYTES_MAX {
                return Err(AskError::Failed("the response is larger than 1 MiB".into()));
            }
        }
        let retry_after =
            response.headers().get(RETRY_AFTER).and_then(|wait| Some(wait.to_str().ok()?.to_owned()));
        Ok(Response { status: response.status().as_u16(), retry_after, body: bytes })
    }

    fn http_client(&self) -> Result<reqwest::Client, reqwest::Error> {
        let builder = tailcar::lambda::http::client()
            .redirect(Policy::none())
            .connect_timeout(CONNECT_TIMEOUT)
            // A local server closes idle connections within seconds, and a request that meets one would cost a call.
            .pool_max_idle_per_host(0)
            .user_agent(concat!("tailcar/", env!("CARGO_PKG_VERSION")));
        let is_loopback = match self.server.url.host() {
            Some(Host::Ipv4(address)) => address.is_loopback(),
            Some(Host::Ipv6(address)) => address.is_loopback(),
            name => name == Some(Host::Domain("localhost")),
        };
        // A proxy from the environment cannot reach this machine's own server.
        if is_loopback { builder.no_proxy().build() } else { builder.build() }
    }
}

/// Leaves out the key.
impl fmt::Debug for Chat {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Chat").field("model", &self.model).finish_non_exhaustive()
    }
}

impl From<reqwest::Error> for AskError {
    fn from(error: reqwest::Error) -> Self {
        let variant = if error.is_connect() { Self::Unreachable } else { Self::Failed };
        variant(error.without_url().into())
    }
}
