//! The market for people and programs: pages for each day and its symbols, and JSON under `/v1`.
//!
//! These only read, and each answer says whether it can still change. [`inbox`] takes news and belongs to another
//! function.

use std::sync::Arc;

use axum::Extension;
use axum::http::header::CONTENT_TYPE;
use axum::routing::get;
use sqlx::PgPool;
use utoipa_axum::router::OpenApiRouter;
use utoipa_axum::routes;

use crate::config::Config;

mod answer;
mod asked;
mod bars;
pub mod chart;
pub mod day;
mod headline;
pub mod inbox;
mod news;
mod overview;
mod quotes;
mod search;
mod services;
pub mod session;
mod sources;
mod story;
pub mod text;
mod triggers;

pub fn routes(config: Config) -> OpenApiRouter<PgPool> {
    OpenApiRouter::new()
        .routes(routes!(bars::list))
        .routes(routes!(triggers::list))
        .routes(routes!(news::list))
        .routes(routes!(news::mentions))
        .route("/", get(overview::newest))
        .route("/search", get(search::show))
        .route("/chart.js", get(async || ([(CONTENT_TYPE, "text/javascript; charset=utf-8")], chart::SCRIPT)))
        .route("/day/{dataset}/{date}", get(overview::show))
        // A gateway may decode the slash of BTC%2FUSD.
        .route("/day/{dataset}/{date}/{*symbol}", get(day::show))
        .layer(Extension(Arc::new(config)))
}
