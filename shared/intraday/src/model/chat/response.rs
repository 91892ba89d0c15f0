//! Reads a chat server's response: a completion, or the reason why there is none. Pure.

use std::time::Duration;

use serde_json::Value;

use crate::config::secrets::Secrets;
use crate::input::printable::{printable, shortened};
use crate::input::sources::retry_after;
use crate::model::client::{ANSWER_CHARS_MAX, Answer, AskError, BLAMES_THE_TEXT};

const MESSAGE_CHARS_MAX: usize = 300;
/// Some servers leave a model's reasoning in its text, where drafts of the JSON would be taken for the result.
const ENDS_OF_REASONING: [&str; 3] = ["</think>", "</thinking>", "</thought>"];
/// Moderation refuses one text, but may do so with the status of a refused key or model.
const OF_MODERATION: [&str; 3] = ["moderation", "prompt was flagged", "content management policy"];

pub(super) struct Response {
    pub status: u16,
    pub retry_after: Option<String>,
    pub body: Vec<u8>,
}

pub(super) fn completion(status: u16, body: &[u8]) -> Option<Answer> {
    let body = json(body);
    let choice = &body["choices"][0];
    if status != 200 || !choice["message"].is_object() || choice["finish_reason"] == "error" {
        return None;
    }
    let text = text(&choice["message"]);
    let tokens =
        |name| body["usage"][name].to_string().trim_matches('"').trim_end_matches(".0").parse().unwrap_or(0);
    Some(Answer {
        text: without_reasoning(&text).chars().filter(|c| *c != '\0').take(ANSWER_CHARS_MAX).collect(),
        is_cut_off: choice["finish_reason"] == "length",
        is_prompt_cut: false,
        input_tokens: tokens("prompt_tokens"),
        output_tokens: tokens("completion_tokens"),
    })
}

fn text(message: &Value) -> String {
    let content: String = match &message["content"] {
        Value::Array(parts) => parts.iter().filter_map(|part| part["text"].as_str()).collect(),
        content => content.as_str().unwrap_or_default().to_owned(),
    };
    // A schema keeps a model from ending its reasoning, so some servers take the result for that. A draft has words
    // around it.
    let reasoning = ["reasoning_content", "reasoning"].into_iter().filter_map(|name| message[name].as_str());
    let mut results = reasoning.filter(|text| content.trim().is_empty() && json(text.as_bytes()).is_object());
    results.next().map_or(content, str::to_owned)
}

/// A response that is cut off may end within a character.
fn json(body: &[u8]) -> Value {
    serde_json::from_str(String::from_utf8_lossy(body).trim_start_matches('\u{feff}')).unwrap_or_default()
}

fn without_reasoning(text: &str) -> &str {
    let split = ENDS_OF_REASONING.iter().find_map(|end| text.split_once(end));
    split.filter(|_| !text.trim_start().starts_with('{')).map_or(text, |(_, result)| result)
}

/// A response that is no completion.
pub(super) struct Rejection {
    status: u16,
    /// The server's reason; empty if it sent none as JSON.
    message: String,
    /// The reason without the key. Its words are not searched, since a local server's key may be as short as "x".
    shown: String,
    /// The body has the form of this API, so the URL is right.
    is_of_the_api: bool,
    /// How long the server asks us to wait.
    wait: Option<Duration>,
}

impl Rejection {
    pub(super) fn new(response: &Response, secrets: &Secrets) -> Self {
        let (status, body) = (response.status, json(&response.body));
        // Google wraps its error in a list.
        let body = body.get(0).unwrap_or(&body);
        let own =
            ["/error/message", "/error", "/message", "/detail"].into_iter().find_map(|at| body.pointer(at));
        // OpenRouter's own message says only that its provider has failed.
        let reasons = own.into_iter().chain(body.pointer("/error/metadata/raw"));
        let reasons = reasons.map(|reason| reason.as_str().map_or_else(|| reason.to_string(), str::to_owned));
        let message = reasons.collect::<Vec<_>>().join(": ");
        // Google sends no header.
        let mut details = body["error"]["details"].as_array().into_iter().flatten();
        let delay = details.find_map(|detail| detail["retryDelay"].as_str()?.strip_suffix('s'));
        let wait = response.retry_after.as_deref().or(delay).and_then(retry_after);
        // A gateway that has begun its response can only put the status into the body.
        let inner = body["error"]["code"].as_u64().and_then(|code| code.try_into().ok());
        Self {
            status: inner.filter(|code| status == 200 && (400..600).contains(code)).unwrap_or(status),
            shown: secrets.mask_message(&message).into_owned(),
            message,
            is_of_the_api: body.get("choices").is_some() || body["error"].is_object(),
            wait: wait.and_then(|wait| wait.to_std().ok()),
        }
    }

    /// Whether the request was invalid, with one of `words` in the message.
    pub(super) fn blames(&self, words: &[&str]) -> bool {
        matches!(self.status, 400 | 422) && self.says(words)
    }

    fn says(&self, words: &[&str]) -> bool {
        let message = self.message.to_lowercase();
        words.iter().any(|word| message.contains(word))
    }

    pub(super) fn error(&self, model: &str) -> AskError {
        let status = format!("status {}", self.status);
        let blames_model = self.message.contains(model)
            || self.message.to_lowercase().starts_with("model ")
            // A gateway has no provider for the model that the account allows.
            || self.says(&["no endpoints", "no allowed providers"]);
        let is_moderated = matches!(self.status, 400 | 403) && self.says(&OF_MODERATION);
        let is_forbidden = self.status == 403 && !blames_model && !is_moderated;
        if self.status == 401 || is_forbidden || self.blames(&["api key"]) {
            // Such a message may quote a part of the key.
            return AskError::WrongKey(status.into());
        }
        let message = shortened(&printable(&self.shown), MESSAGE_CHARS_MAX);
        let source = if message.is_empty() { status } else { format!("{status}: {message}") }.into();
        let variant = match self.status {
            _ if is_moderated || self.blames(&BLAMES_THE_TEXT) => AskError::Refused,
            413 => AskError::Refused,
            402 => AskError::Denied,
            403 | 404 if blames_model => AskError::Denied,
            200 if self.is_of_the_api => AskError::Failed,
            ..400 | 404 | 405 | 410 | 501 => AskError::WrongUrl,
            408 | 500 | 504 => AskError::Failed,
            429 | 502.. => return AskError::Busy(source, self.wait),
            _ => AskError::Invalid,
        };
        variant(source)
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn text_is_found_behind_reasoning_and_in_parts() {
        for (content, expected) in [
            (json!("<think>{1}</think>{2}"), "{2}"),
            (json!("<thought>{1}</thought>{2}"), "{2}"),
            (json!("So {1}</think>{2}"), "{2}"),
            (json!("{\"</think>\"}"), "{\"</think>\"}"),
            (json!([{"type": "thinking"}, {"type": "text", "text": "{2}\0"}]), "{2}"),
            (Value::Null, ""),
        ] {
            let body = json!({"choices": [{"message": {"content": content, "reasoning_content": "{1}"}}]});
            assert_eq!(completion(200, body.to_string().as_bytes()).unwrap().whole(), Ok(expected));
        }
    }

    #[test]
    fn wait_is_that_of_the_header_or_else_of_googles_details() {
        let body =
            json!([{"error": {"details": [{"reason": "QUOTA"}, {"retryDelay": "45.83s"}]}}]).to_string();
        let wait = |header: Option<&str>| {
            let response =
                Response { status: 429, retry_after: header.map(str::to_owned), body: body.clone().into() };
            Rejection::new(&response, &Secrets::default()).wait.map(|wait| wait.as_secs())
        };
        assert_eq!([Some("7"), Some("0.2"), Some("-1"), None].map(wait), [Some(7), Some(1), None, Some(46)]);
    }

    #[test]
    fn each_rejection_has_its_kind_and_none_has_the_key() {
        let error = |message: &str| json!({"error": {"message": message}}).to_string();
        for (status, body, kind) in [
            (401, error("Incorrect API key provided: t0k***"), "WrongKey"),
            (400, format!("[{}]", error("API key not valid")), "WrongKey"),
            (404, "404 page not found".to_owned(), "WrongUrl"),
            (308, String::new(), "WrongUrl"),
            (200, "<html>t0ken".to_owned(), "WrongUrl"),
            (200, json!({"error": "Unexpected endpoint or method."}).to_string(), "WrongUrl"),
            (404, error("model 'qwen' not found"), "Denied"),
            (404, error("Model not found"), "Denied"),
            (403, error("The project does not have access to model `qwen`"), "Denied"),
            (403, error("Forbidden"), "WrongKey"),
            (400, error("the request exceeds the available context size"), "Refused"),
            (
                400,
                json!({"error": {"message": "Provider error", "metadata": {"raw": "too long"}}}).to_string(),
                "Refused",
            ),
            (422, error("t0ken may not do that"), "Invalid"),
            (429, error("You exceeded your current quota"), "Busy"),
            (503, error("Loading model"), "Busy"),
            (200, json!({"error": {"code": 429}}).to_string(), "Busy"),
            (200, json!({"choices": []}).to_string(), "Failed"),
            (200, json!({"choices": null}).to_string(), "Failed"),
            (500, error("out of memory"), "Failed"),
        ] {
            assert_eq!(completion(status, body.as_bytes()), None);
            let response = Response { status, retry_after: None, body: body.clone().into() };
            let error =
                format!("{:?}", Rejection::new(&response, &Secrets::of_keys(["t0ken"])).error("qwen"));
            assert!(error.starts_with(kind) && !error.contains("t0k"), "{body}: {error}");
        }
    }
}
