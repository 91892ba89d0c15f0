//! Turns a provider's [`Request`] into the addresses that a run needs.

use std::iter::successors;

use chrono::{DateTime, Datelike, TimeDelta, Utc};
use url::Url;
use url::form_urlencoded::byte_serialize;

use super::ask::Ask;
use super::intake::FileKind;
use super::key::KeyTexts;
use crate::config::calendar::WINDOW;
pub use crate::config::request::{Key, Request};
use crate::config::request::{NoValue, filled};
use crate::config::secrets::{PLACEHOLDER, Secrets};
use crate::config::{Dataset, InputSource};
use crate::input::bars::{RESPONSE, configured_symbol_of_file};
use crate::input::records::{self, Shape};

/// One question to a provider, which may be answered in several pages.
#[derive(Clone, Debug)]
pub(super) struct Question {
    /// Its symbol if it has only one. Names the documents, and is the symbol of bars that have none. It is shown and
    /// stored, so it takes nothing from the URL but a configured symbol.
    pub name: String,
    symbols: String,
    /// What headlines call its first company, or else that one's symbol.
    company: String,
    from: String,
    to: String,
    month: String,
    is_extended: bool,
}

/// `ask` in parts of at most `minutes_per_request`, oldest first. Bars are not asked for while the market is closed.
pub(super) fn spans(request: &Request, ask: &Ask, dataset: &Dataset, kind: FileKind) -> Vec<Ask> {
    if request.url.contains("{month}") && kind == FileKind::Bars {
        return months(ask, dataset);
    }
    let length = TimeDelta::minutes(request.minutes_per_request.into());
    let next = |from: &DateTime<Utc>| match kind {
        FileKind::Bars => dataset.windows_between(*from + length, ask.until - WINDOW).next(),
        FileKind::News => Some(*from + length),
    };
    let starts =
        successors(Some(ask.from), |from| if ask.until - *from > length { next(from) } else { None });
    starts.map(|from| Ask { from, until: ask.until.min(from + length), ..ask.clone() }).collect()
}

pub(super) fn question(request: &Request, source: &InputSource, dataset: &Dataset, ask: &Ask) -> Question {
    let symbols: Vec<&str> =
        ask.instruments.iter().map(|at| dataset.instruments[*at].symbol.as_str()).collect();
    let zone = source.shape.zone.unwrap_or(dataset.zone);
    let time = |at: DateTime<Utc>| match &request.time {
        None => at.format("%Y-%m-%dT%H:%M:%SZ").to_string(),
        Some(form) => at.with_timezone(&zone).format(form).to_string(),
    };
    let spelled: Vec<_> = symbols.iter().map(|symbol| source.shape.symbols.spelling(symbol)).collect();
    let company = ask.instruments.first().map(|at| &dataset.instruments[*at]);
    Question {
        company: company.map_or_default(|one| one.names.first().unwrap_or(&one.symbol).clone()),
        name: match symbols[..] {
            [symbol] => symbol.to_owned(),
            _ => symbol_in_url(request, source, dataset).unwrap_or_else(|| RESPONSE.to_owned()),
        },
        symbols: spelled.join(","),
        month: ask.from.with_timezone(&dataset.zone).format("%Y-%m").to_string(),
        is_extended: dataset.is_extended(),
        from: time(if request.first_bar_lacks_volume { ask.from - WINDOW } else { ask.from }),
        to: time(ask.until + source.shape.label_offset()),
    }
}

pub(super) fn is_throttled(request: &Request, response: &[u8], shape: &Shape) -> bool {
    request.throttled.as_ref().is_some_and(|path| {
        records::document(response, shape).is_some_and(|document| !path.query(&document).is_empty())
    })
}

/// `AAPL` for a URL that ends in `/AAPL.csv`.
fn symbol_in_url(request: &Request, source: &InputSource, dataset: &Dataset) -> Option<String> {
    let file = request.url.split(['?', '#']).next()?.rsplit('/').find(|part| !part.is_empty())?;
    configured_symbol_of_file(file, dataset, &source.shape.symbols)
}

/// Whatever in the requests may be secret.
pub(super) fn secrets(request: &Request, key: &KeyTexts) -> Secrets {
    let mut secrets = Secrets::of_keys(key.values().map(String::as_str));
    let literal = |text: &str| filled(text, |_| Some(PLACEHOLDER.to_owned())).unwrap_or_default();
    // With the key too, which is sent in base64 if it is the URL's user or password.
    let with_key = filled(&request.url, |name| {
        Some(key.get(name).map_or(PLACEHOLDER.to_owned(), |text| byte_serialize(text.as_bytes()).collect()))
    });
    for url in [literal(&request.url), with_key.unwrap_or_default()].iter().flat_map(|url| Url::parse(url)) {
        secrets = secrets.with_url(&url);
    }
    request.headers.iter().fold(secrets, |secrets, (name, value)| secrets.with_header(name, &literal(value)))
}

/// The address of a page; `None` is the first.
pub(super) fn address(
    request: &Request,
    question: &Question,
    page: Option<&str>,
    key: &KeyTexts,
) -> Result<String, NoValue> {
    let first = page.is_none() && request.next_page.is_some();
    filled(&if first { without_page(&request.url) } else { request.url.clone() }, |name| {
        let value = match name {
            "symbol" => &question.symbols,
            "name" => &question.company,
            "from" => &question.from,
            "to" => &question.to,
            "month" => &question.month,
            "extended" if question.is_extended => "true",
            "extended" => "false",
            "page" => page.unwrap_or("1"),
            _ => key.get(name)?,
        };
        Some(byte_serialize(value.as_bytes()).collect())
    })
}

/// One part of `ask` for each calendar month in which it has windows.
fn months(ask: &Ask, dataset: &Dataset) -> Vec<Ask> {
    let month = |start: &DateTime<Utc>| start.with_timezone(&dataset.zone).date_naive().with_day(1);
    let windows: Vec<_> = dataset.windows_between(ask.from, ask.until - WINDOW).collect();
    let months = windows.chunk_by(|left, right| month(left) == month(right));
    months
        .map(|month| Ask { from: month[0], until: month[month.len() - 1] + WINDOW, ..ask.clone() })
        .collect()
}

/// `url` without the parameter for the page, which only later pages have.
fn without_page(url: &str) -> String {
    let (path, query) = url.split_once('?').unwrap_or((url, ""));
    let others: Vec<&str> = query.split('&').filter(|parameter| !parameter.contains("{page}")).collect();
    format!("{path}?{}", others.join("&"))
}
