//! The table `[model]`: which language model is called, where, and how often.

use std::cell::RefCell;
use std::fmt;

use toml::{Table, Value};
use url::Url;

use super::Key;
use super::check::{TEXT, text};
use super::secrets::Secrets;
use super::section::Section;

/// The language model that reads news and words or chooses causes, and its limits.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ModelSettings {
    /// Its name at its server. On Bedrock, its id or that of an inference profile.
    pub id: String,
    /// Without one, Bedrock is called.
    pub server: Option<ModelServer>,
    /// The version of its instructions, from 1.
    pub prompt: usize,
    /// The longest answer.
    pub max_tokens: i32,
    /// Different texts that it is asked about in a day (UTC).
    pub texts_per_day: i64,
    /// Further texts wait for the next day. Otherwise the rules read them.
    pub waits_for_budget: bool,
    /// It is asked about each news item.
    pub reads_news: bool,
    /// It chooses the cause of each move, instead of wording that of the rules.
    pub chooses_causes: bool,
    /// The most questions about the cause of one move.
    pub calls_per_move: u32,
}

/// A server with the chat completions API.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ModelServer {
    /// The base URL, such as `http://localhost:11434/v1`.
    pub url: Url,
    pub key: Option<Key>,
}

impl ModelSettings {
    pub const NEWEST_PROMPT: u32 = 2;

    /// `None` without an `id`.
    pub(super) fn read(mut table: Section) -> Option<Self> {
        let newest = Self::NEWEST_PROMPT;
        let settings = Self {
            id: table.optional("id", TEXT, text).unwrap_or_default(),
            server: ModelServer::read(&mut table),
            prompt: table.number("prompt", 1..=newest, newest) as usize,
            max_tokens: table.number("max_tokens", 100..=10_000, 1_000).cast_signed(),
            texts_per_day: table.number("texts_per_day", 0..=u32::MAX, 10_000).into(),
            reads_news: table.optional("reads_news", "true or false", Value::as_bool).unwrap_or(true),
            chooses_causes: table.flag("chooses_causes"),
            calls_per_move: table.number("calls_per_move", 1..=20, 6),
            waits_for_budget: table
                .optional("over_budget", "\"wait\" or \"rules\"", |value| match value.as_str()? {
                    "wait" => Some(true),
                    "rules" => Some(false),
                    _ => None,
                })
                .unwrap_or_default(),
        };
        if settings.chooses_causes && settings.id.is_empty() {
            table.error("chooses_causes", "has no effect without id");
        }
        if settings.server.is_some() && settings.id.is_empty() {
            table.error("url", "requires id, the model's name on that server");
        }
        (!settings.id.is_empty()).then_some(settings)
    }

    /// A model that only chooses causes, with the default limits; `None` if `id` is not valid.
    pub(crate) fn chooser(id: &str) -> Option<Self> {
        let table = Table::from_iter([("id".to_owned(), id.into())]);
        let defaults = Self::read(Section::new(String::new(), table, &RefCell::default()))?;
        Some(Self { chooses_causes: true, reads_news: false, ..defaults })
    }
}

impl fmt::Display for ModelSettings {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.server {
            Some(ModelServer { url, .. }) => {
                write!(f, "{} at {}", self.id, Secrets::default().with_url(url).mask_document(url.as_str()))
            }
            None => write!(f, "{} on Amazon Bedrock", self.id),
        }
    }
}

impl ModelServer {
    fn read(table: &mut Section) -> Option<Self> {
        // The table's own errors would quote a value, and either may hold the key.
        let [url, key] = ["url", "key"].map(|name| {
            table.optional(name, "a text", |value| Some(value.as_str().unwrap_or_default().to_owned()))
        });
        let key = key.map(|place| Key::named(&place));
        if key == Some(None) {
            table.error("key", "the key is a secret; refer to it as secret:tailcar/model or env:NAME");
        } else if key.is_some() && url.is_none() {
            table.error("key", "has no effect without url");
        }
        Self::new(&url?, key.flatten()).inspect_err(|error| table.error("url", error)).ok()
    }

    /// Takes the base URL, the bare host or the whole endpoint, since servers' manuals show all three.
    pub(crate) fn new(url: &str, key: Option<Key>) -> Result<Self, &'static str> {
        let url = Url::parse(url).ok().filter(|url| ["http", "https"].contains(&url.scheme()));
        let mut url = url.ok_or("must be a URL such as http://localhost:11434/v1")?;
        if url.authority().contains('@') || url.query().is_some() || url.fragment().is_some() {
            return Err("must not contain credentials, a query or a fragment; the key has its own setting");
        }
        let path = match url.path().trim_end_matches('/') {
            "" => "/v1".to_owned(),
            path => path.trim_end_matches("/chat/completions").to_owned(),
        };
        url.set_path(&path);
        Ok(Self { url, key })
    }
}

#[cfg(test)]
mod tests {
    use crate::config::Config;
    use crate::config::location::BUNDLED;

    #[test]
    fn host_base_url_and_endpoint_name_the_same_server() {
        for path in ["", "/", "/v1", "/v1/", "/v1/chat/completions"] {
            let config = Config::load(&format!("{BUNDLED}id = 'm'\nurl = 'https://e.org{path}'")).unwrap();
            assert_eq!(config.model.unwrap().to_string(), "m at https://e.org/v1");
        }
    }

    #[test]
    fn token_in_the_path_of_a_gateway_is_not_shown() {
        let config =
            Config::load(&format!("{BUNDLED}id = 'm'\nurl = 'https://e.org/made0up0token/v1'")).unwrap();
        assert_eq!(config.model.unwrap().to_string(), "m at https://e.org/***/v1");
    }

    #[test]
    fn wrong_url_or_key_is_named_and_not_quoted() {
        for (entries, expected) in [
            ("id = 'm'\nurl = 'localhost:11434/t0ken'", "model.url: must be a URL"),
            ("id = 'm'\nurl = 'https://me:t0ken@e.org'", "model.url: must not contain credentials"),
            ("id = 'm'\nurl = 'https://e.org?key=t0ken'", "model.url: must not contain credentials"),
            ("id = 'm'\nurl = 'https://e.org'\nkey = 't0ken'", "model.key: the key is a secret"),
            ("id = 'm'\nkey = 'env:KEY'", "model.key: has no effect without url"),
            ("url = 'https://e.org'", "model.url: requires id"),
        ] {
            let error = Config::load(&format!("{BUNDLED}{entries}")).unwrap_err().to_string();
            assert!(error.contains(expected) && !error.contains("t0ken"), "{error}");
        }
    }
}
