//! The Lambda functions that people use: the console, which only reads, and the operator function, which changes jobs on request.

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

/// The time limit that a request assumes when it waits for the database. It is about as long as a person waits for a page.
const PAGE_TIME: Duration = Duration::from_secs(15);

/// Serves `routes` over HTTP at a Lambda function URL. Call it as the last line of a `main`.
pub async fn serve(routes: OpenApiRouter<PgPool>) -> Result<(), Failed> {
    let ((), _, postgres) = start(|_| ()).await?;
    serve_with(postgres, routes).await
}

/// Like [`serve`], for a `main` that reads settings of its own and so has already created `postgres`.
pub async fn serve_with(postgres: Postgres, routes: OpenApiRouter<PgPool>) -> Result<(), Failed> {
    let db = postgres.pool().clone();
    let postgres = Arc::new(postgres);
    let routes = documented(routes.layer(from_fn_with_state(Arc::clone(&postgres), wait_until_ready)));
    let routes = unless_locked(routes, &db).layer(from_fn_with_state(postgres, log_in));
    lambda_http::run(presented(routes, db)).await
}

/// Middleware that gives the pool its credentials, by reading the secret or signing an IAM token. It runs before the middleware
/// that checks for locked tables, which on a cold start would otherwise connect without credentials.
async fn log_in(State(postgres): State<Arc<Postgres>>, request: Request, next: Next) -> Response {
    match postgres.connectable().await {
        // A database error comes only after the credentials were read, so the request can go on. The next middleware,
        // `wait_until_ready`, retries during an outage.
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

/// Runs the Lambda function that carries out an operator's actions, such as redriving or cancelling jobs. It handles both HTTP
/// requests to its URL and the JSON of tools that invoke it directly.
///
/// With `TAILCAR_FUNCTION=api` it serves the pipeline's web console instead, so that a deployment needs no separate binary for
/// that.
pub async fn operator() -> Result<(), Failed> {
    if function::name().as_deref() == Some("api") {
        // The pool needs two connections, because the console's search for jobs scans two parts of the job table at once.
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
        // Under `cargo lambda watch`, the caller writes the whole event, so none counts as a signed request.
        let Some(context) = event.payload.get("requestContext").filter(|_| !function::is_watched()) else {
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

/// Marks the caller's name in `event` as unverified, for the audit log. In a deployment without function URLs, AWS does not fill
/// in that name: the caller writes the whole event, and so can give any name.
fn mark_unverified(event: &mut Value) {
    for path in ["/who", "/requestContext/authorizer/iam/userArn"] {
        if let Some(Value::String(name)) = event.pointer_mut(path)
            && !name.trim().is_empty()
        {
            name.push_str(" (unverified)");
        }
    }
}
