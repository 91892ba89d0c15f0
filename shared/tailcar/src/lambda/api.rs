//! The console and the operator's actions as Lambda functions.

use std::sync::Arc;
use std::time::Duration;

use axum::Extension;
use axum::extract::{Request, State};
use axum::middleware::{Next, from_fn, from_fn_with_state};
use axum::response::{IntoResponse, Response};
use lambda_http::{Adapter, LambdaEvent, Service};
use serde_json::Value;
use sqlx::PgPool;
use utoipa_axum::router::OpenApiRouter;

use super::functions::{events, start, start_sequential, start_with};
use super::postgres::{self, Postgres};
use crate::api::{
    Caller, Problem, actions, documented, home, presented, router, routes, shared_key, unless_locked,
};
use crate::process::telemetry::{Chain, failed};
use crate::process::time_left::TimeLeft;
use crate::process::{Failed, function};
use crate::repair::operator;

/// About as long as a person waits for a page.
const PAGE_TIME: Duration = Duration::from_secs(15);

/// Serves `routes` at a function's URL: the last line of a `main`.
pub async fn serve(routes: OpenApiRouter<PgPool>) -> Result<(), Failed> {
    let ((), _, postgres) = start(|_| ()).await?;
    serve_with(postgres, routes).await
}

/// Like [`serve`], for a `main` that has settings of its own.
pub async fn serve_with(postgres: Postgres, routes: OpenApiRouter<PgPool>) -> Result<(), Failed> {
    let db = postgres.pool().clone();
    let postgres = Arc::new(postgres);
    let routes = documented(routes.layer(from_fn_with_state(Arc::clone(&postgres), wait_until_ready)));
    let routes = unless_locked(routes, &db).layer(from_fn_with_state(postgres, log_in));
    lambda_http::run(presented(routes, db)).await
}

/// Middleware that gets the database login. It runs before the check for locked tables, which on a cold start would otherwise
/// connect without a login.
async fn log_in(State(postgres): State<Arc<Postgres>>, request: Request, next: Next) -> Response {
    match postgres.connectable().await {
        // After a database error the login is known all the same, and `wait_until_ready` will wait out the outage.
        Ok(()) | Err(postgres::Error::Database(_)) => next.run(request).await,
        Err(error) => Problem::unavailable(&Chain(&error)).into_response(),
    }
}

/// Middleware that waits until the database is available and its schema is new enough. It runs after the check for locked tables,
/// since its own statement might wait for such a lock.
async fn wait_until_ready(State(postgres): State<Arc<Postgres>>, request: Request, next: Next) -> Response {
    match postgres.wait_until_ready(TimeLeft::lasting(PAGE_TIME)).await {
        Ok(()) => next.run(request).await,
        Err(error) => Problem::unavailable(&Chain(&error)).into_response(),
    }
}

/// An operator function: handles people's requests to its URL, and the requests of tools that invoke it directly.
///
/// With `TAILCAR_FUNCTION=api` it serves the pipeline's console instead, so that a stack needs no separate binary for that.
pub async fn operator() -> Result<(), Failed> {
    if function::name().as_deref() == Some("api") {
        // The pool needs two connections, because a search scans two parts of the table at once.
        let ((), _, postgres) = start_with(|()| 2, |_| ()).await?;
        return Box::pin(serve_with(postgres, routes().merge(home()))).await;
    }
    let (is_unverified, _, postgres) =
        start_sequential(|env| env.is_set_to("TAILCAR_CALLERS", "unverified", "verified")).await?;
    let router = router(actions(), postgres.pool().clone()).layer(from_fn(shared_key::mark_caller));
    let run = async |mut event: LambdaEvent<Value>| {
        if is_unverified {
            mark_unverified(&mut event.payload);
        }
        let Some(context) = event.payload.get("requestContext") else {
            return operator::answer(postgres.pool(), &event.payload).await.map_err(failed);
        };
        let caller =
            context["authorizer"]["iam"]["userArn"].as_str().ok_or("the request has no verified caller")?;
        let router = router.clone().layer(Extension(Caller(caller.to_owned())));
        let request = LambdaEvent::new(serde_json::from_value(event.payload)?, event.context);
        Ok(serde_json::to_value(Adapter::from(router).call(request).await?)?)
    };
    events(&postgres, run).await
}

/// Marks the caller's name in `event` as unverified, for the audit log. In a stack without function URLs the caller writes the
/// whole event, and so can give any name.
fn mark_unverified(event: &mut Value) {
    for path in ["/who", "/requestContext/authorizer/iam/userArn"] {
        if let Some(Value::String(name)) = event.pointer_mut(path)
            && !name.trim().is_empty()
        {
            name.push_str(" (unverified)");
        }
    }
}
