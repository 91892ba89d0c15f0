//! *(feature `worker`)*
//! The console and the HTTP API, which show what the pipeline does and what is wrong with it, and let operators act on jobs.
//!
//! A [`Pipeline`](crate::Pipeline) and a [`Worker`](crate::Worker) serve them already. This example serves them alone, on
//! loopback:
//!
//! ```no_run
//! # async fn example(db: sqlx::PgPool) -> std::io::Result<()> {
//! let listener = tokio::net::TcpListener::bind("127.0.0.1:4781").await?;
//! axum::serve(listener, tailcar::api::direct(db)).await
//! # }
//! ```
//!
//! In a stack on AWS, Lambda lets only signed requests in, and the console's database user may only read. Wherever the console
//! runs, it escapes text from outside, and the browser runs no script other than Tailcar's own files.
//!
//! # The parts
//!
//! - `json` and `pages` are the routes that read, and `act` has those that change something.
//! - `reason` decides why a single job has not finished. `verdict` builds on those reasons to list the pipeline's problems.
//! - `pipeline` and `destination` read the overview. `jobs` reads a list of jobs, for which `filter` parses the query and
//!   `scan` chooses the indexes.
//! - `page`, `problem`, `lock`, `read_only` and `shared_key` are the layers around the routes, and `format` writes numbers and
//!   durations for people.
//! - Each of the other modules reads one kind of fact, such as the workers or the causes of dead jobs.

mod act;
mod audit;
pub(crate) mod backlog;
mod causes;
mod destination;
mod events;
mod filter;
mod format;
mod groups;
mod jobs;
mod json;
mod lock;
mod page;
mod pages;
mod parents;
pub(crate) mod pipeline;
mod problem;
mod quarantine;
mod read_only;
mod reason;
mod retention;
mod running;
mod scan;
mod schedules;
mod server;
pub(crate) mod shared_key;
mod state;
mod type_counts;
pub(crate) mod verdict;
mod waiting;
pub(crate) mod workers;

use axum::http::Uri;
use axum::middleware::{from_fn, from_fn_with_state};
use axum::response::Redirect;
use axum::routing::get;
use axum::{Extension, Json, Router};
use sqlx::PgPool;
use utoipa::OpenApi;
use utoipa_axum::router::OpenApiRouter;

pub use self::act::{Caller, actions};
// Exported for the command `tailcar`.
#[doc(hidden)]
pub use self::lock::LOCKED;
pub use self::page::{document, link_home, page, table};
// Exported for the pages of the market pipeline, which is the crate `intraday` in this workspace.
#[doc(hidden)]
pub use self::pages::live;
pub use self::problem::Problem;
// Exported for the command `tailcar`.
#[doc(hidden)]
pub use self::{
    pages::pause::minutes as pause_minutes,
    read_only::{READ_ONLY_HEADER, read_only},
    shared_key::{ConsoleKey, SHARED_KEY_QUERY},
};
use crate::database::bounded_pool::BoundedPool;
#[cfg(feature = "api")]
pub use crate::lambda::api::{operator, serve, serve_with};
use crate::process::settings::environment;

#[derive(OpenApi)]
#[openapi(info(title = "Tailcar", description = "Requests must be signed."))]
struct Document;

/// The routes that read the pipeline: JSON under `/v1/pipeline`, and pages under `/pipeline`.
pub fn routes() -> OpenApiRouter<PgPool> {
    json::routes().merge(pages::routes())
}

/// Builds a router from `routes`. It also serves their `OpenAPI` document, and writes every error as a [`Problem`].
pub fn router(routes: OpenApiRouter<PgPool>, db: PgPool) -> Router {
    framed(documented(routes), db)
}

pub(crate) fn documented(routes: OpenApiRouter<PgPool>) -> Router<PgPool> {
    let (router, document) = OpenApiRouter::with_openapi(Document::openapi()).merge(routes).split_for_parts();
    router.route("/v1/openapi.json", get(async move || Json(document))).fallback(async |uri: Uri| {
        match uri.path() {
            // This redirect is not a route, because axum would panic if the caller's `routes` had one for `/pipeline/` too.
            "/pipeline/" => Ok(to_pipeline()),
            path => Err(Problem::not_found(format!("There is nothing at {path}."))),
        }
    })
}

/// Adds the layers that every route needs. They check for a locked table, render errors, tell each page its path and the name for
/// its header, and set the security headers.
pub(crate) fn framed(router: Router<PgPool>, db: PgPool) -> Router {
    presented(unless_locked(router, &db), db)
}

/// Adds a layer that checks for a locked table before the handler runs, so that a request fails instead of waiting for the lock.
pub(crate) fn unless_locked(router: Router<PgPool>, db: &PgPool) -> Router<PgPool> {
    router.layer(from_fn_with_state(BoundedPool::whole(db), lock::refuse_if_locked))
}

/// Adds the layers that do not use the database.
pub(crate) fn presented(router: Router<PgPool>, db: PgPool) -> Router {
    router
        .layer(from_fn(problem::show))
        .layer(from_fn_with_state(stack_name(&db), page::locate))
        .layer(from_fn(page::protect))
        .with_state(db)
}

/// Returns the name that each page shows in its header: the name of the AWS stack in Lambda, and that of the database elsewhere.
fn stack_name(db: &PgPool) -> String {
    let options = db.connect_options();
    let in_lambda = environment("AWS_LAMBDA_RUNTIME_API").and(environment("STACK_NAME"));
    in_lambda.unwrap_or_else(|| options.get_database().unwrap_or(options.get_username()).to_owned())
}

/// Builds the console with its actions, for somebody who has the database's login. The audit log records that database user as
/// the caller. The router checks no credentials, so do not let others reach it.
pub fn direct(db: PgPool) -> Router {
    let caller = Caller::of_pool(&db);
    let console = router(routes().merge(actions()).merge(home()), db);
    console.layer(from_fn(shared_key::mark_caller)).layer(Extension(caller))
}

/// Returns a route that redirects `/` to the console. It is for programs that have no start page of their own.
pub(crate) fn home() -> OpenApiRouter<PgPool> {
    OpenApiRouter::new().route("/", get(async || to_pipeline()))
}

pub(crate) fn to_pipeline() -> Redirect {
    Redirect::to(&page::address("/pipeline"))
}
