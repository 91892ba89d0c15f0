//! The console's pages, under `/pipeline`. They are rendered on the server, and work without their one script, which only
//! refreshes them.
//!
//! Each page has a module, and `routes` lists their addresses. `action` renders previews and results. `pieces`, `chart` and
//! `period` hold what several pages share, and `destinations` is the main table of the overview. A *tone* is the CSS class that
//! gives an element its colour, such as `good` or `bad`.

pub mod action;
mod audit;
mod cause;
mod chart;
pub mod copy;
mod destinations;
mod events;
mod groups;
mod job;
mod jobs;
mod overview;
pub mod pause;
mod period;
mod pieces;
mod progress;
mod quarantine;
mod schedules;
mod types;
mod workers;

use axum::http::header;
use axum::routing::get;
use sqlx::PgPool;
use utoipa_axum::router::OpenApiRouter;

pub use self::pieces::live;

pub fn routes() -> OpenApiRouter<PgPool> {
    let script = async || ([(header::CONTENT_TYPE, "text/javascript")], include_str!("refresh.js"));
    OpenApiRouter::new()
        .route("/pipeline", get(overview::show))
        .route("/pipeline/causes/{cause}", get(cause::show))
        .route("/pipeline/jobs", get(jobs::show))
        .route("/pipeline/jobs/{job_id}", get(job::show))
        .route("/pipeline/events", get(events::list))
        .route("/pipeline/events/{event_id}", get(events::show))
        .route("/pipeline/groups", get(groups::show))
        .route("/pipeline/types", get(types::show))
        .route("/pipeline/schedules", get(schedules::show))
        .route("/pipeline/workers", get(workers::show))
        .route("/pipeline/pause", get(pause::pause))
        .route("/pipeline/resume", get(pause::resume))
        .route("/pipeline/quarantine", get(quarantine::show))
        .route("/pipeline/actions", get(audit::show))
        .route("/pipeline/actions/{action_id}", get(action::show))
        .route("/pipeline/refresh.js", get(script))
}
