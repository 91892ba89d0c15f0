//! Reads the parameters of a request for a list. Refuses those it does not know, and a cursor of another query.

use std::sync::Arc;

use axum::extract::{FromRequestParts, Query};
use axum::http::Uri;
use axum::http::header::IF_NONE_MATCH;
use axum::http::request::Parts;
use base64::Engine;
use base64::prelude::BASE64_URL_SAFE_NO_PAD as BASE64;
use chrono::{DateTime, TimeDelta, Utc};
use serde::Deserialize;
use serde::de::DeserializeOwned;
use sqlx::PgPool;
use tailcar::api::Problem;
use tailcar::job::identity::sha256_hex;
use url::form_urlencoded::Serializer;
use utoipa::IntoParams;

use crate::config::Config;
use crate::config::calendar::covers;
use crate::input::error::quoted;

/// A longer span has to be asked for in parts.
const DAYS_MAX: i64 = 31;
const LIMIT_MAX: u16 = 1_000;

/// The parameters of every list.
#[derive(Clone, Debug, Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
pub struct Span {
    /// The dataset's name in the configuration.
    pub dataset: String,
    /// Such as 2018-04-04T13:30:00Z.
    pub from: DateTime<Utc>,
    /// Exclusive; at most 31 days after `from`.
    pub to: DateTime<Utc>,
    /// How many entries to return, at most 1000.
    #[serde(default = "limit_max")]
    #[param(required = false, minimum = 1, maximum = 1000)]
    pub limit: u16,
    /// `next` of the answer before; the other parameters must be the same.
    pub cursor: Option<String>,
}

fn limit_max() -> u16 {
    LIMIT_MAX
}

/// The place of an entry in a list, which is ordered by time and then by key.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Position {
    pub at: DateTime<Utc>,
    pub key: String,
}

impl Position {
    /// Before everything that happened at or after `at`.
    pub fn before(at: DateTime<Utc>) -> Self {
        // PostgreSQL knows no shorter time.
        Self { at: at - TimeDelta::microseconds(1), key: String::new() }
    }
}

/// Which entries of a list to read. `F` holds the filters that this list has.
#[derive(Clone, Debug)]
pub struct Wanted<F> {
    pub dataset: String,
    pub filter: F,
    pub after: Position,
    /// Exclusive.
    pub to: DateTime<Utc>,
    /// One more than the answer may have, to learn whether the list goes on.
    pub count: i64,
}

/// A request for a list.
#[derive(Debug)]
pub struct Asked<F> {
    pub db: PgPool,
    pub config: Arc<Config>,
    pub wanted: Wanted<F>,
    pub from: DateTime<Utc>,
    /// The `ETag` that the caller has.
    pub known: Option<String>,
    /// Names the query without its cursor and limit.
    query: String,
}

impl<F> Asked<F> {
    /// The cursor with which the list goes on after `last`.
    pub fn cursor(&self, last: &Position) -> String {
        BASE64.encode(format!("{} {} {}", self.query, last.at.timestamp_micros(), last.key))
    }
}

fn position(cursor: &str, query: &str) -> Option<Position> {
    let text = String::from_utf8(BASE64.decode(cursor).ok()?).ok()?;
    let (at, key) = text.strip_prefix(query)?.strip_prefix(' ')?.split_once(' ')?;
    Some(Position { at: DateTime::from_timestamp_micros(at.parse().ok()?)?, key: key.to_owned() })
}

impl<F: DeserializeOwned + IntoParams> FromRequestParts<PgPool> for Asked<F> {
    type Rejection = Problem;

    async fn from_request_parts(parts: &mut Parts, db: &PgPool) -> Result<Self, Problem> {
        let mut given: Vec<(String, String)> = read(&parts.uri)?;
        let known = [Span::into_params(|| None), F::into_params(|| None)].concat();
        if let Some((name, _)) = given.iter().find(|(name, _)| known.iter().all(|known| known.name != *name))
        {
            let known: Vec<&str> = known.iter().map(|known| known.name.as_str()).collect();
            return Err(Problem::bad_request(format!(
                "unknown parameter {}; expected one of {}",
                quoted(name),
                known.join(", ")
            )));
        }
        let span: Span = read(&parts.uri)?;
        check(&span)?;
        given.retain(|(name, _)| name != "cursor" && name != "limit");
        given.sort();
        let query = sha256_hex(format!("{} {given:?}", parts.uri.path()).as_bytes());
        let after = match &span.cursor {
            None => Position::before(span.from),
            Some(cursor) => position(cursor, &query).ok_or_else(|| {
                Problem::bad_request("the cursor belongs to a different query; start again without it")
            })?,
        };
        let config: Arc<Config> = parts.extensions.get().cloned().expect("the routes have a configuration");
        // Rows have the configured spelling.
        if let Some((_, symbol)) = given.iter_mut().find(|(name, _)| name == "symbol")
            && let Some(configured) = config.dataset(&span.dataset).and_then(|dataset| dataset.symbol(symbol))
        {
            configured.clone_into(symbol);
        }
        let respelled = Serializer::for_suffix("/?".to_owned(), 2).extend_pairs(given).finish().parse();
        let respelled = respelled.map_err(|_| Problem::bad_request("the query is too long"))?;
        let (filter, count) = (read(&respelled)?, i64::from(span.limit) + 1);
        Ok(Self {
            db: db.clone(),
            config,
            wanted: Wanted { dataset: span.dataset, filter, after, to: span.to, count },
            from: span.from,
            known: parts.headers.get(IF_NONE_MATCH).and_then(|tag| tag.to_str().ok()).map(str::to_owned),
            query,
        })
    }
}

fn read<T: DeserializeOwned>(uri: &Uri) -> Result<T, Problem> {
    Query::try_from_uri(uri).map(|Query(read)| read).map_err(|error| Problem::bad_request(error.body_text()))
}

fn check(span: &Span) -> Result<(), Problem> {
    if !covers(span.from) || !covers(span.to) || span.from >= span.to {
        return Err(Problem::bad_request("to must be later than from"));
    }
    if span.to - span.from > TimeDelta::days(DAYS_MAX) {
        return Err(Problem::bad_request(format!(
            "from and to are more than {DAYS_MAX} days apart; request a shorter range"
        )));
    }
    if !(1..=LIMIT_MAX).contains(&span.limit) {
        return Err(Problem::bad_request(format!("limit must be between 1 and {LIMIT_MAX}")));
    }
    Ok(())
}
