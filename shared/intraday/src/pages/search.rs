//! Finds an instrument by its symbol or name.

use std::sync::Arc;

use axum::Extension;
use axum::extract::{Query, State};
use axum::response::{IntoResponse, Redirect, Response};
use chrono::NaiveDate;
use maud::html;
use serde::Deserialize;
use sqlx::PgPool;
use tailcar::api::Problem;

use super::answer::dataset;
use super::quotes::Quotes;
use super::session::{Session, Status};
use super::text::counted;
use crate::config::{Config, Instrument};
use crate::input::error::quoted;

const SHOWN_MAX: usize = 50;

#[derive(Debug, Deserialize)]
pub struct Search {
    dataset: String,
    date: NaiveDate,
    #[serde(default)]
    symbol: String,
}

/// Leads straight to an exact symbol or to the only match, and without a text to the day's overview.
pub async fn show(
    State(db): State<PgPool>,
    Extension(config): Extension<Arc<Config>>,
    Query(search): Query<Search>,
) -> Result<Response, Problem> {
    let (dataset, text) = (dataset(&config, &search.dataset)?, search.symbol.trim());
    let session = Session::read(&db, dataset, search.date).await?;
    let found = matches(&dataset.instruments, text);
    let ticker = text.to_uppercase();
    // A symbol that has left the list keeps its days.
    let is_stored = !text.contains(char::is_control) && !session.bars(&db, &ticker).await?.is_empty();
    let exact = dataset.symbol(text).or_else(|| is_stored.then_some(&*ticker));
    let only = exact.or_else(|| (found.len() == 1).then(|| found[0].symbol.as_str()));
    if text.is_empty() || only.is_some() {
        return Ok(Redirect::to(&session.address(only.filter(|_| !text.is_empty()))).into_response());
    }
    let shown: Vec<&str> = found.iter().take(SHOWN_MAX).map(|one| one.symbol.as_str()).collect();
    let quotes = Quotes::read(&db, &session, &shown).await?;
    let body = html! {
        @if found.is_empty() {
            p.empty { "No symbol or company matches " (quoted(text)) "." }
        } @else {
            p {
                (counted(found.len(), "symbol")) " match " (quoted(text)) "."
                @if found.len() > SHOWN_MAX { " These are the first " (SHOWN_MAX) "." }
            }
            (quotes.table(&session, &shown))
        }
    };
    Ok(session.page("Search", None, &Status::default(), &body).into_response())
}

/// Case and punctuation do not count, so `brk-b` finds `BRK.B`. The earlier and the closer a match, the better.
fn matches<'i>(instruments: &'i [Instrument], text: &str) -> Vec<&'i Instrument> {
    let plain = |text: &str| text.to_lowercase().replace(|c: char| !c.is_alphanumeric(), "");
    let wanted = plain(text);
    let rank = |instrument: &Instrument| {
        let texts = instrument.names.iter().chain([&instrument.symbol]);
        texts
            .filter_map(|text| Some((plain(text).find(&wanted)?, text.len())))
            .min()
            .filter(|_| !wanted.is_empty())
    };
    let mut found: Vec<_> = instruments.iter().filter_map(|one| Some((rank(one)?, one))).collect();
    found.sort_by_key(|(rank, _)| *rank);
    found.into_iter().map(|(_, instrument)| instrument).collect()
}
