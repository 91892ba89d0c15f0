//! How a provider is asked: an address and headers with placeholders, and where its key is.

use serde_json_path::JsonPath;

use super::secrets::may_be_token;

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Request {
    /// With `{symbol}`, `{name}`, `{from}`, `{to}`, `{month}`, `{page}`, `{extended}` and `{key}`.
    pub url: String,
    /// Replaces `url` for ranges and backfills.
    pub history_url: Option<String>,
    /// With `{key}`.
    pub headers: Vec<(String, String)>,
    pub key: Option<Key>,
    /// The format of `{from}` and `{to}`; `None`: RFC 3339.
    pub time: Option<String>,
    /// Finds in an answer the address of the next page, or the value of `{page}` for it. `None`: pages are numbered
    /// until one has no rows.
    pub next_page: Option<JsonPath>,
    /// Finds something in a response that has status 200 but says that a limit is reached.
    pub throttled: Option<JsonPath>,
    /// Joined by commas.
    pub symbols_per_request: usize,
    pub minutes_per_request: u32,
    /// The provider gives the first bar of each response the volume 0.
    pub first_bar_lacks_volume: bool,
}

impl Request {
    pub fn is_plain_http(&self) -> bool {
        self.history_url.iter().chain([&self.url]).any(|url| url.starts_with("http:"))
    }
}

/// Where the key is.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Key {
    /// The name or ARN of a secret in Secrets Manager.
    Secret(String),
    /// An environment variable.
    Environment(String),
}

impl Key {
    /// For messages.
    pub(crate) fn name(&self) -> &str {
        let (Self::Secret(name) | Self::Environment(name)) = self;
        shown(name)
    }

    pub fn named(text: &str) -> Option<Self> {
        match text.split_once(':').filter(|(_, name)| !name.is_empty())? {
            ("secret", name) => Some(Self::Secret(name.to_owned())),
            ("env", name) => Some(Self::Environment(name.to_owned())),
            _ => None,
        }
    }
}

/// The configuration or the key has no value for a placeholder.
#[derive(Debug, thiserror::Error)]
#[error("no value for {{{}}}", shown(.0))]
pub struct NoValue(String);

/// People paste the key itself where its name belongs, as in `env:KEY` or `{KEY}`.
fn shown(name: &str) -> &str {
    let is_arn = name.starts_with("arn:");
    if !is_arn && (may_be_token(name) || name.contains("://")) { "***" } else { name }
}

/// `text` with each `{name}` replaced by its value.
pub fn filled(text: &str, value: impl Fn(&str) -> Option<String>) -> Result<String, NoValue> {
    let (mut filled, mut rest) = (String::new(), text);
    while let Some((before, after)) = rest.split_once('{')
        && let Some((name, after)) = after.split_once('}')
    {
        filled.push_str(before);
        filled.push_str(&value(name).ok_or_else(|| NoValue(name.to_owned()))?);
        rest = after;
    }
    Ok(filled + rest)
}
