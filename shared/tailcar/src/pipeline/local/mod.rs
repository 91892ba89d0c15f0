//! The *local run*: a whole pipeline in one process, for development.
//!
//! `components` runs the same code as on AWS: the relay sends a message for each job, the consumers run the jobs, and the
//! reconciler has lost messages sent again. The in-memory queues of `queue` replace SQS. `pages` serves the web console, `events`
//! logs integration events, and `signals` handles Ctrl-C. The queues' messages are lost when the process ends. That is no different
//! from SQS losing messages, and the reconciler repairs it.

mod components;
mod consumer;
mod events;
mod pages;
mod queue;
mod settings;
mod signals;

use std::sync::Arc;
use std::time::Duration;

use lambda_runtime::{LambdaEvent, service_fn};
use serde_json::Value;
use sqlx::PgPool;

use self::components::Components;
use self::settings::Settings;
use super::Pipeline;
use crate::database::login::{self, Keeper, Source};
use crate::database::migrate;
use crate::database::runner::{self, Runner};
use crate::job::error::is_denied;
use crate::process::Failed;
use crate::process::function::is_watched;
use crate::process::telemetry::{self, Chain, Times, failed};
use crate::repair::operator;

/// How long the first connection may take. This is enough for a suspended database to wake up.
const CONNECT_TIME: Duration = Duration::from_secs(30);

/// Runs the pipeline with the settings from the environment, and serves the web console, until Ctrl-C or SIGTERM.
pub(super) async fn run(pipeline: Pipeline, login: Option<Arc<dyn Source>>) -> Result<(), Failed> {
    telemetry::start_logging(Times::Shown);
    let settings = Settings::from_environment(login)?;
    let (components, keeper) = Box::pin(start(pipeline, &settings)).await?;
    let interrupted = signals::interrupted()?;
    let pages = pages::listen(settings.port, components.db.clone()).await?;
    tokio::select! {
        ended = components.run_until(interrupted) => ended,
        never = Box::pin(keeper.run()) => never,
        ended = pages => Ok(ended?),
        ended = Box::pin(answer_invocations(&components.db)), if is_watched() => ended,
    }
}

/// Serves the invocations that arrive under `cargo lambda watch`, and treats each as an operator's request, such as to cancel a
/// job or to pause a destination.
async fn answer_invocations(db: &PgPool) -> Result<(), Failed> {
    let answer = async |event: LambdaEvent<Value>| operator::answer(db, &event.payload).await.map_err(failed);
    Box::pin(lambda_runtime::run(service_fn(answer))).await
}

pub(super) async fn run_until<T>(
    pipeline: Pipeline,
    db: &PgPool,
    stop: impl Future<Output = T>,
) -> Result<T, Failed> {
    let settings = Settings::of_pool(db)?;
    Box::pin(start(pipeline, &settings)).await?.0.run_until(stop).await
}

async fn start(pipeline: Pipeline, settings: &Settings) -> Result<(Components, Keeper), Failed> {
    let (start, keeper) = settings.start().await?;
    let db = &start.pools.main;
    let mut connection = keeper.connect(CONNECT_TIME).await.map_err(|error| cannot_connect(&error))?;
    if pipeline.migrations.is_some() && migrate::find_outbox(&mut connection).await?.is_none() {
        migrate::install(db).await?;
    }
    match migrate::require(db).await {
        Err(ref error @ crate::Error::Database(ref cause)) if is_denied(cause) => {
            return Err(not_the_owner(error).into());
        }
        checked => checked?,
    }
    if !settings.takes_over {
        require_local(runner::mark_local(db).await.map_err(|error| not_the_owner(&error))?)?;
    }
    if let Some(own) = pipeline.migrations {
        migrate::migrate_own(db, own).await?;
    }
    Ok((Components::new(pipeline, &start, settings.takes_over).await?, keeper))
}

fn require_local(runner: Runner) -> Result<(), Failed> {
    match runner {
        Runner::Local => Ok(()),
        Runner::Stack => {
            Err("this outbox belongs to a deployed stack or to workers, and a local run would take their jobs: \
                              point DATABASE_URL at a development database. If this one is a copy, set TAILCAR_TAKE_OVER=true. \
                              If a worker has marked your development database, stop it and clear the mark: \
                              `update tailcar_outbox.tailcar_runner set is_local = true`"
                .into())
        }
    }
}

fn cannot_connect(error: &login::Error) -> String {
    let error = Chain(error).to_string();
    // sqlx sends `extra_float_digits` whatever `DATABASE_POOLER` says.
    let hint = if error.contains("startup parameter: extra_float_digits") {
        "; set `ignore_startup_parameters = extra_float_digits` in pgbouncer"
    } else if error.contains("startup parameter") {
        "; behind a pooler, set DATABASE_POOLER=transaction"
    } else {
        ""
    };
    format!("cannot connect to DATABASE_URL: {error}{hint}")
}

fn not_the_owner(error: &crate::Error) -> String {
    format!("{}; a local run must connect as the user that installed the outbox", Chain(error))
}
